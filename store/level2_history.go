package store

// This file has the history of levels 1 and 2, which drops its oldest rev first. Level 3 shares
// its way to count. It is frozen: old logs must replay exactly.

// oldSizes is the size of the history below level 4.
type oldSizes struct {
	revs    int64    // number of revs, without discarded ones
	bytes   int64    // total cost of the changes, without discarded ones
	authors *authors // nil from level 3 on
	old     oldPart
}

// count adds e, which is about to be pushed.
func (h *history) count(e *Event) {
	if k := len(h.changes); k == 0 || h.changes[k-1].rev != e.Rev {
		h.revs++
	}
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

// trimOldest raises s.oldest until the history is within its limits, and deletes
// versions that can no longer be read. It always keeps the newest rev, whatever its
// size. While the oldest change is reserved, trimOldest first visits up to the
// given number of changes, to discard versions of an author with more than its
// share.
func (s *Store) trimOldest(visits int) {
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
				s.retireOld(c.node, c.event)
			}
		}
	}
}

// retireOld is retire below level 4. The directories above drop the counts that are no longer
// needed. A rewrite has changed none.
func (s *Store) retireOld(n *node, e *Event) {
	if e.Del() || e == n.oldest() {
		for up := n.parent; up != nil; up = up.parent {
			up.dir.trim(e.Rev)
		}
	}
	s.retire(n, e, e.Del())
}

// discardOld updates history and records after e, which was the only change of its rev,
// was removed from the tree.
func (s *Store) discardOld(e *Event) {
	s.history.discard(e)
	s.dropVersion(e)
	s.touchGroup(e)
	if s.sections != nil && e.Rev <= s.sections.aged {
		s.discardAged(e)
	}
}
