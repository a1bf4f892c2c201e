package undo

// This file finds the revs of a change that took several transactions, such as a large apply. Each
// has a mark in its message, which tree.Reason describes.

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fileset"
	"github.com/doozer-store/doozer/client/tree"
)

// seriesID identifies a change of several revs. Anyone can write a mark, so it includes the author.
type seriesID struct {
	first  int64
	author string
}

// series has the known revs of such a change.
type series struct {
	revs  map[int]int64 // by the number of the part
	parts int           // their total number, or 0 until the last one is known
}

func (s *series) complete() bool { return len(s.revs) == s.parts }

// hasGap reports whether a part is missing although a later one is known. Otherwise an incomplete
// change may just have stopped halfway.
func (s *series) hasGap() bool { return slices.Max(slices.Collect(maps.Keys(s.revs))) > len(s.revs) }

// seriesSet has the series to which some revs belong.
type seriesSet map[seriesID]*series

// add records the mark of ev, if it has one. It begins another series only if mayBegin is set.
func (all seriesSet) add(ev *client.Event, mayBegin bool) {
	r := tree.ParseReason(ev.Message)
	if r.Part == 0 && r.Continues == "" {
		return
	}
	if r.Part == 0 {
		r.Part = 1
		r.First = ev.Rev
	}
	id := seriesID{r.First, WithoutPort(ev.Author)}
	if all[id] == nil && mayBegin {
		all[id] = &series{revs: map[int]int64{}}
	}
	if s := all[id]; s != nil {
		s.revs[r.Part] = ev.Rev
		if r.Continues == "" {
			s.parts = r.Part
		}
	}
}

// firstIncomplete returns the first rev of the series that lack a part, or 0.
func (all seriesSet) firstIncomplete() (first int64) {
	for id, s := range all {
		if !s.complete() && (first == 0 || id.first < first) {
			first = id.first
		}
	}
	return first
}

// findParts searches the log of scope for the parts that the series lack.
func (pl *Planner) findParts(ctx context.Context, now tree.StateAt, all seriesSet, scope []fileset.Files) error {
	for _, files := range scope {
		first := all.firstIncomplete()
		if first == 0 || first > now.Rev {
			break
		}
		log := pl.LogOf(ctx, now.DB, files)
		for ev, err := range log(client.From(first), client.To(now.Rev), client.NoValues(), client.Thinned(func(int64) {})) {
			if errors.Is(err, client.ErrTooLate) || errors.Is(err, client.ErrDenied) { // the series stays incomplete
				break
			}
			if err != nil {
				return err
			}
			all.add(&ev, false)
			if all.firstIncomplete() == 0 {
				break
			}
		}
	}
	return nil
}

// compare compares the series with the revs that the user has named. It returns their other revs,
// and a note for each series that is not named completely, or lacks parts.
func (all seriesSet) compare(named tree.Revs) (others tree.Revs, notes []Note) {
	for _, s := range all {
		whole := tree.Revs(slices.Sorted(maps.Values(s.revs)))
		var part tree.Revs
		for _, rev := range whole {
			if _, ok := slices.BinarySearch(named, rev); ok {
				part = append(part, rev)
			} else {
				others = append(others, rev)
			}
		}
		if s.hasGap() {
			notes = append(notes, Note{Kind: PartsMissing, Revs: whole})
			continue
		}
		if len(part) < len(whole) {
			notes = append(notes, Note{Kind: PartOfChange, Revs: part, AllRevs: whole})
		}
		if !s.complete() {
			notes = append(notes, Note{Kind: Unfinished, Revs: whole})
		}
	}
	slices.Sort(others)
	slices.SortStableFunc(notes, func(a, b Note) int { return slices.Compare(a.Revs, b.Revs) })
	return others, notes
}
