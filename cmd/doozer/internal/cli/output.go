package cli

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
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

// Stamp is like the function Stamp, but on a terminal it uses the local zone. A time without a zone
// is local, so people can then paste any part of it.
func (e *Env) Stamp(t time.Time) string {
	if t.IsZero() || !IsTerminal(e.Out) {
		return Stamp(t)
	}
	return t.Local().Format(time.RFC3339)
}

// StampJSON formats t for programs, to the nanosecond. It returns "" for the zero
// time.
func StampJSON(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// Escape escapes text from users for a terminal. Unprintable characters appear as in
// a Go string, so the result is a single line.
func Escape(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }) < 0 {
		return s
	}
	q := strconv.Quote(s)
	return strings.ReplaceAll(q[1:len(q)-1], `\"`, `"`)
}

// OrDash returns "-" for an empty cell.
func OrDash(s string) string { return cmp.Or(s, "-") }

// Cell returns text from users as a cell of a table.
func Cell(s string) string { return OrDash(Escape(s)) }

// Count returns n and the noun, in the plural if needed.
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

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

// DurationText formats a duration for people: in tenths of a second if it is below a
// minute, otherwise in whole seconds.
func DurationText(d time.Duration) string {
	if d < time.Minute {
		return strconv.FormatFloat(d.Seconds(), 'f', 1, 64) + "s"
	}
	return d.Round(time.Second).String()
}

// HashText formats a tree's hash. Users compare the hashes of nodes.
func HashText(h uint64) string { return fmt.Sprintf("%016x", h) }

// Widths are counted in characters, so text in wide scripts is not aligned.

// Table writes rows in aligned columns, two spaces apart. It buffers at most
// tableRows rows. Widths never shrink from one block to the next.
type Table struct {
	out    *bufio.Writer
	right  []bool
	widths []int
	rows   [][]string
}

// NewTable returns a table with one column for each heading. A heading that starts
// with ">" aligns its column to the right, for numbers. If all headings are empty,
// the table has no heading line.
func NewTable(out *bufio.Writer, headings ...string) *Table {
	t := &Table{out: out, right: make([]bool, len(headings)), widths: make([]int, len(headings))}
	for i, h := range headings {
		headings[i], t.right[i] = strings.CutPrefix(h, ">")
	}
	if strings.Join(headings, "") != "" {
		t.Add(headings...)
	}
	return t
}

// Add adds a row with one cell for each column. Pass text from users through Escape
// first.
func (t *Table) Add(cells ...string) error {
	for i, cell := range cells {
		t.widths[i] = max(t.widths[i], utf8.RuneCountInString(cell))
	}
	t.rows = append(t.rows, cells)
	if len(t.rows) < tableRows {
		return nil
	}
	return t.Flush()
}

// Omit removes the column with a heading. Call it after the last Add, and only for a table
// of fewer than tableRows rows.
func (t *Table) Omit(heading string) {
	i := slices.Index(t.rows[0], heading)
	t.right = slices.Delete(t.right, i, i+1)
	t.widths = slices.Delete(t.widths, i, i+1)
	for r := range t.rows {
		t.rows[r] = slices.Delete(t.rows[r], i, i+1)
	}
}

// Fit calls Omit for one heading after the other, until the table fits into width. A width of
// 0 is no limit.
func (t *Table) Fit(width int, headings ...string) {
	for _, heading := range headings {
		needed := 2 * (len(t.widths) - 1)
		for _, w := range t.widths {
			needed += w
		}
		if width == 0 || needed <= width {
			return
		}
		t.Omit(heading)
	}
}

// Flush writes the buffered rows, without padding at the end of a line.
func (t *Table) Flush() error {
	var line strings.Builder
	for _, row := range t.rows {
		line.Reset()
		end := 0 // of the last cell that has text
		for i, cell := range row {
			if i > 0 {
				line.WriteString("  ")
			}
			pad := strings.Repeat(" ", t.widths[i]-utf8.RuneCountInString(cell))
			if t.right[i] {
				line.WriteString(pad)
				pad = ""
			}
			line.WriteString(cell)
			if cell != "" {
				end = line.Len()
			}
			line.WriteString(pad)
		}
		if _, err := t.out.WriteString(line.String()[:end] + "\n"); err != nil {
			return err
		}
	}
	t.rows = t.rows[:0]
	return nil
}

// List prints objects, each as a row of a table or, with -o json, as a line of
// JSON. Without objects, it prints nothing.
type List struct {
	env     *Env
	table   *Table
	hasRows bool
}

// NewList returns a list with the columns of NewTable.
func (e *Env) NewList(headings ...string) *List {
	return &List{env: e, table: NewTable(e.Stdout, headings...)}
}

// Add prints obj as JSON, or cells as a row.
func (l *List) Add(obj any, cells ...string) error {
	if l.env.Format == FormatJSON {
		return PrintJSON(l.env.Stdout, obj)
	}
	l.hasRows = true
	return l.table.Add(cells...)
}

// Flush writes the buffered rows.
func (l *List) Flush() error {
	if !l.hasRows {
		return nil
	}
	return l.table.Flush()
}

// Progress shows the progress of a verb on a single terminal line that it keeps
// overwriting. It shows nothing if stderr is not a terminal, or if the verb also
// prints results to a terminal. It must be used by only one goroutine.
type Progress struct {
	env   *Env
	quiet bool
	last  time.Time
	width int // of the visible line
}

// NewProgress returns a Progress. prints reports whether the verb writes results to
// stdout at the same time.
func (e *Env) NewProgress(prints bool) *Progress {
	return &Progress{env: e, quiet: !IsTerminal(e.Stderr) || prints && IsTerminal(e.Out), last: time.Now()}
}

// Show updates the line, but at most once per progressEvery. It calls text only if
// it updates the line.
func (p *Progress) Show(text func() string) {
	if p.quiet || time.Since(p.last) < progressEvery {
		return
	}
	p.last = time.Now()
	p.line(text())
}

// End clears the line.
func (p *Progress) End() {
	if p.width > 0 {
		p.line("")
		fmt.Fprint(p.env.Stderr, "\r")
		p.width = 0
	}
}

func (p *Progress) line(s string) {
	fmt.Fprint(p.env.Stderr, "\r"+s+strings.Repeat(" ", max(0, p.width-len(s))))
	p.width = len(s)
}

// ShellQuote returns s in quotes, as one word for a shell.
func ShellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
