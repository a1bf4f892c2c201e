// Package flagreport is the format in which programs report the flags that they use. Package flags
// writes the reports.
package flagreport

import (
	"encoding/json"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
)

// Report is the content of the file in which a program reports what it has seen.
type Report struct {
	V int `json:"v"`
	// Who describes the program for people.
	Who string `json:"who"`
	// Rev is the rev up to which the program has applied all changes. Zero means
	// none.
	Rev int64 `json:"rev"`
	// Flags contains the names of the flags that the program has asked for. It is
	// nil if the store had no room for the names.
	Flags []string `json:"flags"`
	// Old contains the flags whose earlier values are still in use, with the rev of
	// the oldest such value.
	Old map[string]int64 `json:"old,omitempty"`
	// Bad contains the flags whose current text is invalid, with the reason.
	Bad map[string]string `json:"bad,omitempty"`
	// Accepted has a rev for each flag in Bad, at which the store had the last valid text that the
	// program has seen, or no text. It lacks the flags whose first text was invalid.
	Accepted map[string]int64 `json:"accepted,omitempty"`
}

// Version is the version of the format of Report.
const Version = 1

// Has reports whether the program has applied all changes up to rev and uses no
// earlier value of the flag.
func (s *Report) Has(name string, rev int64) bool {
	old, uses := s.Old[name]
	return s.Rev >= rev && (!uses || old >= rev)
}

// Refusal returns why the program rejects the value that the flag got at rev, or "".
func (s *Report) Refusal(name string, rev int64) string {
	if s.Rev < rev {
		return ""
	}
	return s.Bad[name]
}

// Parse decodes a program's report. It rejects files that were created by hand.
func Parse(f client.File) (s Report, ok bool) {
	err := json.Unmarshal(f.Value, &s)
	return s, err == nil && s.V == Version && owned.SessionOf(f.Path) != ""
}
