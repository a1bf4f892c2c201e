package undo

import (
	"testing"

	"github.com/doozer-store/doozer/client"
)

// version returns a file with a value, or nil for a missing file if the value is empty.
func version(value string) *client.File {
	if value == "" {
		return nil
	}
	return &client.File{Value: []byte(value)}
}

func TestConflictOf(t *testing.T) {
	changed := func(rev int64, before, after string) *edit {
		return &edit{rev: rev, before: version(before), after: version(after)}
	}
	for _, tt := range []struct {
		name    string
		edits   []*edit
		current string
		// The value that the undo would overwrite, and the rev that had replaced it.
		conflicts bool
		value     string
		until     int64
	}{
		{name: "unchanged since", edits: []*edit{changed(5, "a", "b")}, current: "b"},
		{name: "taken back already", edits: []*edit{changed(5, "a", "b")}, current: "a"},
		{name: "still deleted", edits: []*edit{changed(5, "a", "")}},
		{name: "two edits in a row", edits: []*edit{changed(5, "a", "b"), changed(8, "b", "c")}, current: "c"},
		{name: "changed since", edits: []*edit{changed(5, "a", "b")}, current: "x", conflicts: true, value: "x"},
		{name: "deleted since", edits: []*edit{changed(5, "a", "b")}, conflicts: true},
		{name: "created again", edits: []*edit{changed(5, "a", "")}, current: "x", conflicts: true, value: "x"},
		{
			name: "changed between two edits", edits: []*edit{changed(5, "a", "b"), changed(8, "x", "c")}, current: "c",
			conflicts: true, value: "x", until: 8,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, ok := conflictOf(version(tt.current), tt.edits)
			if ok != tt.conflicts {
				t.Fatalf("conflict = %t, want %t", ok, tt.conflicts)
			}
			if ok && (got.since != 6 || got.until != tt.until || !sameValue(got.file, version(tt.value))) {
				t.Errorf("got %+v with %+v; want since 6, until %d and the value %q", got, got.file, tt.until, tt.value)
			}
		})
	}
}
