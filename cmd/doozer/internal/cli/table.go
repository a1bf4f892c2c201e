package cli

import (
	"bufio"
	"strings"
	"unicode/utf8"
)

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

// Add adds a row with one cell for each column. Pass text from users through Plain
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

// Flush writes the buffered rows, without trailing spaces.
func (t *Table) Flush() error {
	var line strings.Builder
	for _, row := range t.rows {
		line.Reset()
		for i, cell := range row {
			if i > 0 {
				line.WriteString("  ")
			}
			pad := strings.Repeat(" ", t.widths[i]-utf8.RuneCountInString(cell))
			if t.right[i] {
				line.WriteString(pad + cell)
			} else {
				line.WriteString(cell + pad)
			}
		}
		if _, err := t.out.WriteString(strings.TrimRight(line.String(), " ") + "\n"); err != nil {
			return err
		}
	}
	t.rows = t.rows[:0]
	return nil
}

// List prints objects, each as a row of a table or, with -o json, as a line of
// JSON. Without objects, it prints nothing.
type List struct {
	env   *Env
	table *Table
	any   bool
}

// NewList returns a list with the columns of NewTable.
func (c *Env) NewList(headings ...string) *List {
	return &List{env: c, table: NewTable(c.Stdout, headings...)}
}

// Add prints obj as JSON, or cells as a row.
func (l *List) Add(obj any, cells ...string) error {
	if l.env.Format == FormatJSON {
		return PrintJSON(l.env.Stdout, obj)
	}
	l.any = true
	return l.table.Add(cells...)
}

// Flush writes the buffered rows.
func (l *List) Flush() error {
	if !l.any {
		return nil
	}
	return l.table.Flush()
}
