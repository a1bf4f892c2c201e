package cli

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// ValueJSON is a value in any JSON output: "value" if it is valid UTF-8, otherwise
// "value_base64". Both are absent if there is no value, as in a deletion.
type ValueJSON struct {
	Value  *string `json:"value,omitempty"`
	Base64 *string `json:"value_base64,omitempty"`
}

// NewValueJSON returns value as text, or as base64 if it is not UTF-8.
func NewValueJSON(value []byte) ValueJSON {
	if utf8.Valid(value) {
		s := string(value)
		return ValueJSON{Value: &s}
	}
	s := base64.StdEncoding.EncodeToString(value)
	return ValueJSON{Base64: &s}
}

// PrintJSON writes v as one line.
func PrintJSON(out *bufio.Writer, v any) error {
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// Stamp formats t for people, in UTC to the second. It returns "-" for the zero
// time.
func Stamp(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

// StampJSON formats t for programs, to the nanosecond. It returns "" for the zero
// time.
func StampJSON(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// Plain escapes text from users for a terminal. Unprintable characters appear as in
// a Go string, so the result is a single line.
func Plain(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }) < 0 {
		return s
	}
	q := strconv.Quote(s)
	return strings.ReplaceAll(q[1:len(q)-1], `\"`, `"`)
}

// OrDash returns "-" for an empty cell.
func OrDash(s string) string { return cmp.Or(s, "-") }

// Cell returns text from users as a cell of a table.
func Cell(s string) string { return OrDash(Plain(s)) }

// Size formats a number of bytes for people, in binary units.
func Size(n int64) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	f := float64(n)
	for _, unit := range []string{"KiB", "MiB", "GiB"} {
		f /= 1024
		if f < 1023.95 {
			return fmt.Sprintf("%.1f %s", f, unit)
		}
	}
	return fmt.Sprintf("%.1f TiB", f/1024)
}

// Span formats a duration for people: in tenths of a second if it is below a
// minute, otherwise in whole seconds.
func Span(d time.Duration) string {
	if d < time.Minute {
		return strconv.FormatFloat(d.Seconds(), 'f', 1, 64) + "s"
	}
	return d.Round(time.Second).String()
}

// HashText formats a tree's hash. Users compare the hashes of nodes.
func HashText(h uint64) string { return fmt.Sprintf("%016x", h) }

// PrintRev prints the rev of a write. If printing fails, the error still reports
// that the write succeeded.
func (c *Env) PrintRev(rev int64) error {
	c.Done = fmt.Sprintf("the change was made, at rev %d", rev)
	return c.Print(strconv.FormatInt(rev, 10), struct {
		Rev int64 `json:"rev"`
	}{rev})
}
