package store

import (
	"cmp"
	"slices"
	"strings"
)

// Reach describes how far back some files can be read.
type Reach struct {
	// Dir is a top-level path. Only Reaches sets it.
	Dir string
	// Oldest is the oldest rev at which they can be read. The history has their changes
	// after it.
	Oldest int64
	// Time is the earliest time at which their state is known, in nanoseconds since 1970.
	// It is 0 if Oldest is.
	Time int64
}

// Reach returns the reach of the files that g can match. A nil g matches all.
func (s *Store) Reach(g *Glob) Reach { return s.reachOf(s.horizonOfGlob(g)) }

// Reaches returns the reach of up to n top-level directories that have most revs in the older
// half of the history, ordered by path. It returns none below level 3.
func (s *Store) Reaches(n int) (list []Reach) {
	if !s.Level3() {
		return nil
	}
	larger := func(a, b *section) int {
		return cmp.Or(cmp.Compare(b.size[byRevs], a.size[byRevs]), strings.Compare(a.name, b.name))
	}
	var largest []*section // sorting all sections would take too long for the caller's lock
	for _, sec := range s.sections.largest[byRevs].list {
		if i, _ := slices.BinarySearchFunc(largest, sec, larger); i < n {
			largest = slices.Insert(largest, i, sec)
			largest = largest[:min(n, len(largest))]
		}
	}
	for _, sec := range largest {
		r := s.reachOf(s.horizonOf(sec.name))
		r.Dir = sec.name
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b Reach) int { return strings.Compare(a.Dir, b.Dir) })
	return list
}

func (s *Store) reachOf(h horizon) Reach {
	if h.time == 0 {
		h.time = s.timeAfter(h.rev)
	}
	return Reach{Oldest: h.rev, Time: h.time}
}

// timeAfter returns the time of the first change in the history after rev, or 0 for rev 0.
// It stands in for the time of a horizon that was set below level 3.
func (s *Store) timeAfter(rev int64) int64 {
	if rev == 0 {
		return 0
	}
	for _, c := range s.history.since(rev + 1) {
		if !c.discarded() {
			return c.event.Time
		}
	}
	return s.time
}

func (s *Store) tooLate(h horizon) *Error {
	return &Error{Code: TooLate, Rev: h.rev, Time: s.reachOf(h).Time}
}

// baseOf returns the horizon up to which the changes at or below path have left the history.
// For the root, that is the highest of all.
func (s *Store) baseOf(path string) horizon {
	switch {
	case !s.Level3():
		return horizon{rev: s.oldest}
	case len(path) <= 1:
		return s.sections.newest
	}
	return s.sections.horizonOf(path)
}

// basesOf returns the lowest and the highest result of baseOf for the files that g can match.
func (s *Store) basesOf(g *Glob) (lowest int64, highest horizon) {
	if g != nil && g.Literal() != "/" {
		highest = s.baseOf(g.Literal())
		return highest.rev, highest
	}
	if !s.Level3() {
		return s.oldest, horizon{rev: s.oldest}
	}
	highest = s.sections.floor
	lowest = highest.rev
	for _, sec := range s.sections.largest[byRevs].list {
		if g == nil || g.Match(sec.name) || g.reachesBelow(sec.name) {
			lowest = min(lowest, sec.horizon.rev)
			highest = later(highest, sec.horizon)
		}
	}
	return lowest, highest
}

// horizonOf returns the oldest rev at which path and all below it can be read.
func (s *Store) horizonOf(path string) horizon { return s.afterThinning(s.baseOf(path)) }

// horizonOfGlob returns the oldest rev at which all files that g can match can be read.
func (s *Store) horizonOfGlob(g *Glob) horizon {
	if g == nil || g.prefix == "/" && g.shape != shapeAny {
		return s.horizonOf("/")
	}
	_, highest := s.basesOf(g)
	return s.afterThinning(highest)
}

// readableRev returns the rev for a read of path, where 0 means the current rev. If g is not
// nil, the read is of its files instead.
func (s *Store) readableRev(path string, g *Glob, rev int64) (int64, *Error) {
	switch {
	case rev == 0:
		return s.rev, nil
	case rev < 0 || rev > s.rev:
		return 0, badRequest("the rev is negative or in the future")
	case rev >= s.Oldest():
		return rev, nil
	}
	h := s.horizonOf(path)
	if g != nil {
		h = s.horizonOfGlob(g)
	}
	if rev < h.rev {
		return 0, s.tooLate(h)
	}
	return rev, nil
}
