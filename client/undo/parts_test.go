package undo

import (
	"reflect"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/tree"
)

func TestCompareWithParts(t *testing.T) {
	part := func(rev int64, author string, r tree.Reason) client.Event {
		var ev client.Event
		ev.Rev, ev.Author, ev.Message = rev, author, r.String()
		return ev
	}
	// One load took the revs 10, 12 and 15.
	first := part(10, "ann", tree.Reason{Continues: "load"})
	second := part(12, "ann", tree.Reason{Part: 2, First: 10, Continues: "load"})
	last := part(15, "ann", tree.Reason{Part: 3, First: 10})
	forged := part(15, "bob", tree.Reason{Part: 3, First: 10})
	for _, tt := range []struct {
		name          string
		log           []client.Event
		named, others tree.Revs
		notes         []Note
	}{
		{"no mark", []client.Event{part(10, "ann", tree.Reason{Text: "fix"})}, tree.Revs{10}, nil, nil},
		{"all parts", []client.Event{first, second, last}, tree.Revs{10, 12, 15}, nil, nil},
		{
			"one part", []client.Event{first, second, last}, tree.Revs{12}, tree.Revs{10, 15},
			[]Note{{Kind: PartOfChange, Revs: tree.Revs{12}, AllRevs: tree.Revs{10, 12, 15}}},
		},
		{
			"stopped halfway", []client.Event{first, second}, tree.Revs{10, 12}, nil,
			[]Note{{Kind: Unfinished, Revs: tree.Revs{10, 12}}},
		},
		{
			"a part is not in the history", []client.Event{first, last}, tree.Revs{10, 15}, nil,
			[]Note{{Kind: PartsMissing, Revs: tree.Revs{10, 15}}},
		},
		{
			"another author has written the last mark", []client.Event{first, second, forged}, tree.Revs{10, 12}, nil,
			[]Note{{Kind: Unfinished, Revs: tree.Revs{10, 12}}},
		},
	} {
		all := seriesSet{}
		for _, isNamed := range []bool{true, false} { // a planner reads the named revs first
			for _, ev := range tt.log {
				if slices.Contains(tt.named, ev.Rev) == isNamed {
					all.add(&ev, isNamed)
				}
			}
		}
		others, notes := all.compare(tt.named)
		if !slices.Equal(others, tt.others) || !reflect.DeepEqual(notes, tt.notes) {
			t.Errorf("%s: got %v and %v, want %v and %v", tt.name, others, notes, tt.others, tt.notes)
		}
	}
}
