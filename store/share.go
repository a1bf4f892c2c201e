package store

import (
	"math"
	"strings"
)

// authors counts the changes of each author in the history. It finds authors with
// more than the share that Config.Reserve leaves to one of them.
type authors struct {
	byName   map[string]*author
	last     *author // the author for lastText; usually the next change has the same
	lastText string
	heavy    int // number of authors with more than their share
	// maxRevs and maxBytes are the share of an author.
	maxRevs, maxBytes int64
}

type author struct {
	name        string
	revs, bytes int64 // in the history
}

// get returns the counts of the author of e. In a cluster without keys, an author
// is an address, and all connections of a machine count together.
func (t *authors) get(e *Event) *author {
	text := e.Author()
	if t.last != nil && t.lastText == text {
		return t.last
	}
	name := text
	if i := strings.LastIndexByte(text, ':'); i >= 0 && strings.Trim(text[i+1:], "0123456789") == "" {
		name = text[:i]
	}
	a := t.byName[name]
	if a == nil {
		a = &author{name: name}
		t.byName[name] = a
	}
	t.last, t.lastText = a, text
	return a
}

// count adds e to the counts of its author, or subtracts it if by is -1.
func (t *authors) count(e *Event, by int64) {
	a := t.get(e)
	was := t.isHeavy(a)
	a.bytes += by * e.cost()
	if e.Last() {
		a.revs += by
	}
	switch now := t.isHeavy(a); {
	case now && !was:
		t.heavy++
	case was && !now:
		t.heavy--
	}
	if a.bytes == 0 {
		delete(t.byName, a.name)
		t.last = nil
	}
}

// isHeavy reports whether a has more than its share.
func (t *authors) isHeavy(a *author) bool { return a.revs > t.maxRevs || a.bytes > t.maxBytes }

// configure sets the share of an author.
func (t *authors) configure(c *Config) {
	t.maxRevs, t.maxBytes = math.MaxInt64, math.MaxInt64
	if c.Reserve > 0 {
		rest := int64(100 - c.Reserve)
		t.maxRevs, t.maxBytes = c.History*rest/100, c.HistoryBytes*rest/100
	}
	t.heavy = 0
	for _, a := range t.byName {
		if t.isHeavy(a) {
			t.heavy++
		}
	}
}

// nodeAuthor begins the authors of the changes that nodes make themselves. No
// client has such a name.
const nodeAuthor = "node "

// isReserved reports whether the history should keep e, and drop changes of an
// author with more than its share instead.
func (t *authors) isReserved(e *Event) bool {
	return t.heavy > 0 && !t.isHeavy(t.get(e)) && !strings.HasPrefix(e.Author(), nodeAuthor)
}

// oldPart is the thinned part of the history, up to the rev complete. From complete on, the
// history has all changes, except those of volatile files. The old part may lack
// changes of authors with more than their share.
type oldPart struct {
	complete    int64
	revs, bytes int64
}

// count adds e, which belongs to the old part, to its size, or subtracts it if by
// is -1.
func (p *oldPart) count(e *Event, by int64) {
	p.bytes += by * e.cost()
	if e.Last() {
		p.revs += by
	}
}

// isFull reports whether the old part exceeds the reserve.
func (p *oldPart) isFull(c *Config) bool {
	return p.revs*100 > c.History*int64(c.Reserve) || p.bytes*100 > c.HistoryBytes*int64(c.Reserve)
}

// thinHistory makes room in a full history whose oldest change is reserved. It
// moves the end of the old part forward, one rev at a time, and discards what this
// part need not contain. It stops when the history is within its limits, when the
// old part is full, before the newest rev, or when it has used up visits.
// thinHistory reports whether it discarded anything.
func (s *Store) thinHistory(visits *int) (discarded bool) {
	h := &s.history
	if !h.authors.isReserved(h.front().event) {
		return false
	}
	old := &h.old
	for _, c := range h.since(max(old.complete, s.oldest) + 1) {
		if c.discarded() {
			continue // a node that was restored from records has no such slot
		}
		if rev := c.event.Rev; rev != old.complete {
			if *visits <= 0 || rev == s.rev || !h.exceeds(&s.config) || old.isFull(&s.config) {
				break
			}
			old.complete = rev
		}
		*visits--
		old.count(c.event, 1)
		for s.discardBefore(c.node, c.event, visits) {
			discarded = true
		}
	}
	h.compact()
	return discarded
}

// discardBefore discards the version before e, a version of n, if its author has
// more than its share and the old part need not contain it. If e deleted a file
// that the same author had created, discardBefore discards both changes.
func (s *Store) discardBefore(n *node, e *Event, visits *int) bool {
	i := n.pastIndex(e)
	if i == 0 || !s.isExcess(n.past[i-1]) {
		return false
	}
	before := n.past[i-1]
	if i > 1 && !n.past[i-2].Del() {
		return s.discardVersion(n, i-1)
	}
	if !e.Del() || !s.isExcess(e) || !before.isAlone() || !e.isAlone() || e.Rev-before.Rev > maxLife {
		return false
	}
	// If the previous call has discarded e, the newest version is an earlier deletion.
	if i == len(n.past) && !n.head.isAlone() {
		return false
	}
	*visits -= int(e.Rev-before.Rev) / 64
	s.discardLife(n, i)
	return true
}

// isExcess reports whether e is in the history, and its author has more than its
// share.
func (s *Store) isExcess(e *Event) bool {
	return e.Rev > s.oldest && s.history.authors.isHeavy(s.history.authors.get(e))
}

// discardLife removes a creation and the deletion that follows it from the tree and
// the history. The deletion has index i in the versions of n, as from pastIndex.
// Reads at a past rev then don't find the file, and the directories above have the
// matching number of entries.
func (s *Store) discardLife(n *node, i int) {
	created, deleted := n.past[i-1], n.head
	if i < len(n.past) {
		deleted = n.past[i]
		n.removePast(i)
		n.removePast(i - 1)
	} else {
		n.pop()
		n.pop()
	}
	hideEntry(n, created.Rev, deleted.Rev)
	s.forget(created)
	s.forget(deleted)
	s.prune(n)
}

// hideEntry updates the past numbers of entries in the directories above n, as if n
// had not existed from rev "from" until rev "to".
func hideEntry(n *node, from, to int64) {
	up := n.parent
	for _, empty := range up.dir.removePast(from, to) {
		if up.parent != nil {
			hideEntry(up, empty.from, empty.to)
		}
	}
}
