package inspect

import (
	"errors"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
)

// Query selects the rows of a view. The zero value selects the first ones.
type Query struct {
	// Subject is the directory or the file that the view "rollout" is about.
	Subject string
	// Filter selects the rows that contain it in their name or another short text, in any case.
	Filter string
	// Page is the number of pages that each list skips. A shorter list shows its last page.
	Page int64
}

// Page is a part of a list in a view.
type Page[T any] struct {
	Rows []T `json:"rows"`
	// Total is the length of the list, and Matched the number of its rows that match the filter.
	Total   int `json:"total"`
	Matched int `json:"matched"`
	// Skipped is the number of matching rows before Rows, and Number the number of pages that they fill.
	Skipped int `json:"skipped"`
	Number  int `json:"number"`
	// Denied means that the caller may not read all of the list. Error is any other failure.
	Denied bool   `json:"denied,omitempty"`
	Error  string `json:"error,omitempty"`
}

// rowKind describes the rows of a list.
type rowKind[T any] struct {
	// texts returns the name of a row, and the other texts in which the filter searches.
	texts func(*T) []string
	// finish prepares a row for the response. Only the rows of the page cost that work.
	finish func(*T)
}

// newPage converts the result of a read. It may overwrite rows.
func newPage[T any](rows []T, err error, q Query, kind rowKind[T]) *Page[T] {
	p := &Page[T]{Total: len(rows), Denied: errors.Is(err, client.ErrDenied)}
	if err != nil && !p.Denied {
		p.Error = err.Error()
	}
	if q.Filter != "" {
		rows = matching(rows, q.Filter, kind.texts)
	}
	p.Matched = len(rows)
	lastPage := max(len(rows)-1, 0) / maxRows
	p.Number = int(min(max(q.Page, 0), int64(lastPage)))
	p.Skipped = p.Number * maxRows
	p.Rows = append([]T{}, rows[p.Skipped:min(len(rows), p.Skipped+maxRows)]...)
	for i := range p.Rows {
		kind.finish(&p.Rows[i])
	}
	return p
}

// matching moves the rows that match a filter to the front, and returns them. Those whose name is the
// filter come first, so that a link to one row finds it on the first page.
func matching[T any](rows []T, filter string, textsOf func(*T) []string) []T {
	lower := strings.ToLower(filter)
	contains := func(text string) bool { return strings.Contains(strings.ToLower(text), lower) }
	var named []T
	others := rows[:0]
	for i := range rows {
		switch texts := textsOf(&rows[i]); {
		case texts[0] == filter:
			named = append(named, rows[i])
		case slices.ContainsFunc(texts, contains):
			others = append(others, rows[i])
		}
	}
	return slices.Insert(others, 0, named...)
}
