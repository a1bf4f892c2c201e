package store

import (
	"slices"
	"sort"
)

// history holds the changes newer than the bases, ordered by rev and ordinal.
type history struct {
	changes []change // starts at first; earlier slots are empty
	first   int
	revs    int64    // number of revs, without discarded ones
	bytes   int64    // total cost of the changes, without discarded ones
	holes   int      // number of discarded changes that still have a slot
	next    int      // index of the slot after the last new hole; only a hint
	authors *authors // nil at level 3
	old     oldPart
}

// change is an event in the history, with the node of its file. The node stays in
// the tree while it has the event. Storing the node here saves a lookup when the
// event leaves the history.
type change struct {
	rev     int64
	ordinal uint16
	// event and node are nil if the change was discarded.
	event *Event
	node  *node
}

// cutRev splits list after its first rev.
func cutRev(list []change) (first, rest []change) {
	n := 1
	for n < len(list) && list[n].rev == list[0].rev {
		n++
	}
	return list[:n], list[n:]
}

// isWhole reports whether the changes of a rev are all in the history.
func isWhole(changes []change) bool {
	last := changes[len(changes)-1]
	return !slices.ContainsFunc(changes, change.discarded) && last.event.last && int(last.ordinal) == len(changes)-1
}

// discarded reports whether c was removed from the history. Its slot remains for a
// while, which keeps the list in order without moving other changes.
func (c change) discarded() bool { return c.node == nil }

// minHoles is the number of discarded changes that may keep their slots in any
// history. Above minHoles, they take at most a quarter of the slots.
const minHoles = 1024

// push appends the change e of n, which must be newer than all others.
func (h *history) push(n *node, e *Event) {
	if k := len(h.changes); k == 0 || h.changes[k-1].rev != e.Rev {
		h.revs++
	}
	h.changes = append(h.changes, change{e.Rev, e.ordinal, e, n})
	h.bytes += e.cost()
	h.authors.count(e, 1)
}

// front returns the oldest change. There must be one.
func (h *history) front() change { return h.changes[h.first] }

// shift removes the oldest change. Occasionally it moves the remaining changes to
// the front of the array. By then it has removed at least as many changes as it
// moves, so each change moves about once.
func (h *history) shift() {
	c := h.changes[h.first]
	if c.discarded() {
		h.holes--
	} else {
		h.uncount(c.event)
	}
	h.changes[h.first] = change{}
	h.first++
	if h.first >= 1024 && h.first*2 >= len(h.changes) {
		n := copy(h.changes, h.changes[h.first:])
		clear(h.changes[n:])
		h.changes, h.first = h.changes[:n], 0
	}
}

func (h *history) uncount(e *Event) {
	h.bytes -= e.cost()
	if e.Last() {
		h.revs--
	}
	h.authors.count(e, -1)
	if e.Rev <= h.old.complete {
		h.old.count(e, -1)
	}
}

// discard removes e, which must be the only change of its rev, and leaves a hole.
// The caller must call compact afterwards.
func (h *history) discard(e *Event) {
	h.punch(e)
	h.uncount(e)
}

// punch turns the slot of e into a hole, and returns the node of e.
func (h *history) punch(e *Event) *node {
	i := h.slot(e)
	c := &h.changes[i]
	n := c.node
	*c = change{rev: c.rev, ordinal: c.ordinal}
	h.holes++
	h.next = i + 1
	return n
}

// slot returns the index of e in h.changes. A full history usually drops consecutive
// changes, which need no search.
func (h *history) slot(e *Event) int {
	if h.next < len(h.changes) && h.changes[h.next].event == e {
		return h.next
	}
	list := h.changes[h.first:]
	return h.first + sort.Search(len(list), func(i int) bool {
		return list[i].rev > e.Rev || list[i].rev == e.Rev && list[i].ordinal >= e.ordinal
	})
}

// compact removes the holes if they take a quarter of the slots. So each hole costs
// about three moves.
func (h *history) compact() {
	if list := h.changes[h.first:]; h.holes > minHoles && h.holes*4 > len(list) {
		h.changes = h.changes[:h.first+len(slices.DeleteFunc(list, change.discarded))]
		h.holes = 0
	}
}

// since returns the changes from rev on.
func (h *history) since(rev int64) []change {
	list := h.changes[h.first:]
	return list[sort.Search(len(list), func(i int) bool { return list[i].rev >= rev }):]
}

// needsTrim reports whether the history exceeds its limits. A large history has
// some slack, so that several revs are trimmed at once. Records contain s.oldest, so
// every version of this program must trim at the same rev.
func (h *history) needsTrim(c *Config) bool {
	return h.revs > c.History+c.slack() || h.bytes > c.HistoryBytes
}

func (c *Config) slack() int64 { return min(maxSlack, c.History/1024) }

// exceeds reports whether the history must be trimmed further.
func (h *history) exceeds(c *Config) bool {
	return h.revs > c.History || h.bytes > c.HistoryBytes
}

// trimHistory raises s.oldest until the history is within its limits, and deletes
// versions that can no longer be read. It always keeps the newest rev, whatever its
// size. While the oldest change is reserved, trimHistory first visits up to the
// given number of changes, to discard versions of an author with more than its
// share. At level 3, trimSections does the work instead.
func (s *Store) trimHistory(visits int) {
	if s.Level3() {
		s.trimSections()
		return
	}
	h := &s.history
	if !h.needsTrim(&s.config) {
		return
	}
	for s.oldest < s.rev-1 && h.exceeds(&s.config) {
		for h.front().discarded() {
			h.shift()
		}
		if s.thinHistory(&visits) {
			continue
		}
		s.oldest = min(h.front().event.Rev, s.rev-1)
		for c := h.front(); c.rev <= s.oldest; c = h.front() {
			h.shift()
			if !c.discarded() {
				s.retire(c.node, c.event)
			}
		}
	}
}

// retire updates n after its change e has left the history. e replaces the previous
// base of the file. If e is a deletion, no base remains. The directories above drop
// the counts that are no longer needed.
func (s *Store) retire(n *node, e *Event) {
	base := n.oldest()
	s.unsaved.touchGroup(e)
	if !e.Del() && !e.standalone {
		s.unsaved.puts = append(s.unsaved.puts, e)
	}
	if base != e {
		n.shift()
		s.dropVersion(base, true)
		if !e.Del() {
			return // a rewrite changes no directory
		}
	}
	for up := n.parent; up != nil; up = up.parent {
		if len(up.dir.pastCounts) > 0 {
			up.dir.trim(e.Rev)
		}
	}
	if e.Del() {
		n.shift()
		s.dropVersion(e, false)
		s.prune(n)
	}
}
