package store

import (
	"cmp"
	"container/heap"
	"slices"
	"strings"
)

// This file has the history of level 3. It is frozen: old logs must replay exactly.
//
// The history has a recent part and an aged part. The recent part has the newest
// revs, up to half of the limits. Nothing is dropped from it, so readers of the whole tree,
// such as the archiver, never depend on how many directories share the rest.
//
// The aged part is divided into sections, one for each top-level name. A full history drops
// the oldest rev of the largest section.

// section is the aged history of one top-level directory or file. It exists while it has a
// change.
type section struct {
	name    string // the top-level path, such as /app
	horizon horizon
	events  []*Event        // oldest first
	size    [measures]int64 // of events
	rank    [measures]int   // index in sections.largest
}

// sections is the aged part of the history.
//
// Invariant: the history has a change of rev r if and only if r is above the horizon of its
// section, or above floor if there is no section. Rewrites of volatile files and thinned
// changes are the exceptions.
type sections struct {
	byName  map[string]*section
	largest [measures]sectionHeap
	// floor is the horizon of all names without a section. A new section begins with it,
	// and a section that ends raises it to its own.
	floor horizon
	// newest is the highest of all horizons.
	newest horizon
	// aged is the last rev of the aged part. It is at least newest.rev.
	aged int64
	// size is the size of the aged part. A rev counts once, even if it has several sections.
	size [measures]int64
	// shared has the number of further sections for each rev that is in more than one.
	shared map[int64]int
}

func newSections(floor horizon) *sections {
	t := &sections{byName: map[string]*section{}, floor: floor, newest: floor, aged: floor.rev, shared: map[int64]int{}}
	for by := range t.largest {
		t.largest[by].by = by
	}
	return t
}

// beginLevel3 switches to the rules of level 3. No version changes, and no rev becomes
// unreadable.
func (s *Store) beginLevel3() {
	s.level = 3
	s.sections = newSections(horizon{s.oldest, s.timeAfter(s.oldest)})
	s.history.authors = nil
}

// topName returns the top-level path at or above path, which must not be empty.
func topName(path string) string {
	if i := strings.IndexByte(path[1:], '/'); i >= 0 {
		return path[:i+1]
	}
	return path
}

// horizonOf returns the horizon of a path other than the root.
func (t *sections) horizonOf(path string) horizon {
	if sec := t.byName[topName(path)]; sec != nil {
		return sec.horizon
	}
	return t.floor
}

// trimSections ages the revs that are no longer recent, and then drops revs until the history
// is within its limits. The last rev always stays recent.
func (s *Store) trimSections() {
	h := &s.history
	t := s.sections
	if s.tooRecent(s.config.slack()) {
		rest := h.since(t.aged + 1)
		for rest[0].rev < s.rev && s.tooRecent(0) {
			rest = s.ageRev(rest)
		}
	}
	if !h.needsTrim(&s.config) {
		return
	}
	for h.exceeds(&s.config) && len(t.byName) > 0 {
		by := byBytes
		if h.revs > s.config.History {
			by = byRevs
		}
		s.dropOldest(t.largest[by].list[0])
	}
	h.compact()
}

// tooRecent reports whether the recent part exceeds half of the limits, plus slack revs.
func (s *Store) tooRecent(slack int64) bool {
	revs := s.history.revs - s.sections.size[byRevs]
	bytes := s.history.bytes - s.sections.size[byBytes]
	return revs > s.config.History/2+slack || bytes > s.config.HistoryBytes/2
}

// ageRev adds the first rev of list to its sections, and returns the rest of list.
func (s *Store) ageRev(list []change) []change {
	t := s.sections
	rev := list[0].rev
	parts := 0
	for ; len(list) > 0 && list[0].rev == rev; list = list[1:] {
		if list[0].discarded() {
			continue
		}
		e := list[0].event
		sec := s.sectionFor(e.path)
		if n := len(sec.events); n == 0 || sec.events[n-1].Rev != rev {
			sec.size[byRevs]++
			parts++
		}
		sec.events = append(sec.events, e)
		sec.size[byBytes] += e.cost()
		t.size[byBytes] += e.cost()
		for by := range t.largest {
			if len(sec.events) == 1 {
				heap.Push(&t.largest[by], sec)
			} else {
				heap.Fix(&t.largest[by], sec.rank[by])
			}
		}
	}
	if parts > 0 {
		t.size[byRevs]++
		t.aged = max(t.aged, rev)
	}
	if parts > 1 {
		t.shared[rev] = parts - 1
	}
	return list
}

// sectionFor returns the section of path. If it is new, the caller must add a change.
func (s *Store) sectionFor(path string) *section {
	t := s.sections
	sec := t.byName[topName(path)]
	if sec == nil {
		sec = &section{name: strings.Clone(topName(path)), horizon: t.floor}
		t.byName[sec.name] = sec
		s.unsaved.touchHorizon(sec.name, true)
	}
	return sec
}

// dropOldest removes the oldest rev of sec from the history.
func (s *Store) dropOldest(sec *section) {
	t := s.sections
	rev := sec.events[0].Rev
	s.unsaved.touchHorizon(sec.name, true)
	sec.horizon = horizon{rev, sec.events[0].Time}
	t.newest = later(t.newest, sec.horizon)
	var bytes int64
	for len(sec.events) > 0 && sec.events[0].Rev == rev {
		e := sec.events[0]
		sec.events[0] = nil
		sec.events = sec.events[1:]
		bytes += e.cost()
		s.retireOld(s.history.punch(e), e)
	}
	s.history.bytes -= bytes
	switch t.shared[rev] {
	case 0:
		s.history.revs--
		t.size[byRevs]--
	case 1:
		delete(t.shared, rev)
	default:
		t.shared[rev]--
	}
	s.shrinkSection(sec, bytes)
}

// discardAged removes e, an aged rewrite of a volatile file, from its section.
func (s *Store) discardAged(e *Event) {
	sec := s.sections.byName[topName(e.path)]
	i, _ := slices.BinarySearchFunc(sec.events, e, compareChanges)
	sec.events = slices.Delete(sec.events, i, i+1)
	s.sections.size[byRevs]--
	s.shrinkSection(sec, e.cost())
}

// shrinkSection records that sec has lost a rev of the given size.
func (s *Store) shrinkSection(sec *section, bytes int64) {
	t := s.sections
	sec.size[byRevs]--
	sec.size[byBytes] -= bytes
	t.size[byBytes] -= bytes
	for by := range t.largest {
		if len(sec.events) == 0 {
			heap.Remove(&t.largest[by], sec.rank[by])
		} else {
			heap.Fix(&t.largest[by], sec.rank[by])
		}
	}
	if len(sec.events) == 0 {
		s.endSection(sec)
	}
}

// endSection deletes a section that has no changes.
func (s *Store) endSection(sec *section) {
	t := s.sections
	s.unsaved.touchHorizon(sec.name, true)
	delete(t.byName, sec.name)
	t.floor = later(t.floor, sec.horizon)
	s.oldest = t.floor.rev
}

// sectionHeap is a heap of all sections. The first is the largest by one measure, and among equal
// ones the one with the oldest change.
type sectionHeap struct {
	by   int
	list []*section
}

func (r *sectionHeap) Len() int { return len(r.list) }

func (r *sectionHeap) Less(i, j int) bool {
	a, b := r.list[i], r.list[j]
	if c := cmp.Compare(a.size[r.by], b.size[r.by]); c != 0 {
		return c > 0
	}
	return compareChanges(a.events[0], b.events[0]) < 0
}

func (r *sectionHeap) Swap(i, j int) {
	r.list[i], r.list[j] = r.list[j], r.list[i]
	r.list[i].rank[r.by] = i
	r.list[j].rank[r.by] = j
}

func (r *sectionHeap) Push(x any) {
	sec := x.(*section)
	sec.rank[r.by] = len(r.list)
	r.list = append(r.list, sec)
}

func (r *sectionHeap) Pop() any {
	last := len(r.list) - 1
	sec := r.list[last]
	r.list = slices.Delete(r.list, last, last+1)
	return sec
}
