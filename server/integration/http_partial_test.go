package integration

import (
	"strings"
	"testing"

	"github.com/doozer-store/doozer/server/boot"
)

// TestPartialList checks that gaps are entries in the order of their paths, so that the last
// entry is the position of the next page.
func TestPartialList(t *testing.T) {
	n := start(t, func(c *boot.Config) { c.History = 40 })
	for _, name := range []string{"busy", "a", "z"} {
		n.request("PUT", "/v1/files/app/"+name, "", "x")
	}
	for range 60 {
		n.request("PUT", "/v1/files/app/busy", "", "y")
	}
	for query, want := range map[string]string{
		"rev=7":                                     `"code":"TOO_LATE"`,
		"rev=7&partial":                             `"path":"/app/a","rev":6 "path":"/app/busy","kind":"gap" "path":"/app/z","rev":7`,
		"rev=7&partial&after=/app/a&limit=1":        `"files":[{"path":"/app/busy","kind":"gap" "more":true`,
		"rev=7&partial&gaps_only":                   `"files":[{"path":"/app/busy","kind":"gap" "message":""}],"more":false`,
		"partial&time=2200-01-01T00:00:00Z&limit=1": `{"rev":67,`,
		"partial&time=1900-01-01T00:00:00Z":         `"code":"TOO_LATE"`,
		"partial&time=noon":                         "use a time like",
		"partial&time=2200-01-01T00:00:00Z&rev=7":   "either rev or time",
	} {
		_, answer := n.request("GET", "/v1/list?glob=/app/**&"+query, "", "-")
		rest := answer
		for part := range strings.FieldsSeq(want) {
			var found bool
			if _, rest, found = strings.Cut(rest, part); !found {
				t.Errorf("%s: %s, want %s", query, answer, want)
				break
			}
		}
	}
}
