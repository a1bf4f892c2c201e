package store

import (
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"
)

// This file has the thinning of level 2. It is frozen, faults included: nodes of all versions
// must thin in the same way. Later levels thin no more, but may still have a thinned part.
//
// With Config.Reserve, a single author can't push the changes of all others out of
// the history. If an author has more than its share, and the oldest change is
// another author's, a write first discards what the author rewrote, or created and
// deleted again. Only the oldest changes are thinned in this way. The thinned part
// is limited by Config.Reserve and ends at Oldest, so the bases are older than Oldest.
//
// Nothing records which files have lost versions. Reads in the thinned part therefore
// fail with TooLate, with two exceptions: Events returns the remaining changes if
// Span.Thinned is set, and each remaining version of a file can be read at its own rev.

// maxLife is the maximum number of revs between a creation and a deletion that are
// discarded together. It limits the number of past entry counts that change. It
// affects the results of Apply.
const maxLife = 4096

// maxVisits limits the number of changes that a write visits to drop versions of an
// author with too many changes. It affects the results of Apply.
const maxVisits = 4096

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
	if t == nil {
		return
	}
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
	if t == nil {
		return
	}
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
	created := n.past[i-1]
	deleted := n.head
	if i < len(n.past) {
		deleted = n.past[i]
		n.removePast(i)
		n.removePast(i - 1)
	} else {
		n.pop()
		n.pop()
	}
	hideEntry(n, created.Rev, deleted.Rev)
	s.discardOld(created)
	s.discardOld(deleted)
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

// afterThinning returns h, or the end of the thinned part if that is later.
func (s *Store) afterThinning(h horizon) horizon {
	return later(h, horizon{rev: s.history.old.complete})
}

// kept reads the file at path at a rev that readableRev has rejected with err.
//
// Thinning leaves no trace of the files that it changed, so the thinned part of the
// history proves only one thing: each version that remains was current at its own
// rev. kept returns such a version. Otherwise it returns err, and adds the version
// before rev if one remains.
func (s *Store) kept(path string, rev int64, err *Error) (*Event, *Error) {
	n := s.lookup(path)
	if err.Code != TooLate || s.history.old.complete <= s.baseOf(path).rev || n == nil {
		return nil, err
	}
	e := n.fileAt(rev)
	switch {
	case e == nil:
	case e.Rev == rev:
		return s.shown(e), nil
	default:
		err.Present = e
		err.Msg = "this file can still be read at rev " + strconv.FormatInt(e.Rev, 10)
	}
	return nil, err
}

// revRange contains the revs from "from" up to, but not including, "to".
type revRange struct{ from, to int64 }

// removePast subtracts 1 from the number of entries at each rev from "from" up to,
// but not including, "to". Both revs must be in the history. It returns the ranges
// in which the directory then has no entries.
func (d *directory) removePast(from, to int64) (empty []revRange) {
	first := sort.Search(len(d.pastCounts), func(i int) bool { return d.pastCounts[i].rev >= from })
	end := sort.Search(len(d.pastCounts), func(i int) bool { return d.pastCounts[i].rev > to })
	var counts []entryCount
	before := d.entriesAt(from - 1)
	at := from
	n := d.entriesAt(from) - 1
	add := func(rev, next int64) { // the number changes from before to next at rev
		if next != before {
			counts = append(counts, entryCount{rev, before})
		}
		before = next
	}
	leave := func(rev int64) { // n was the number from at until rev
		if n == 0 {
			if k := len(empty) - 1; k >= 0 && empty[k].to == at {
				empty[k].to = rev
			} else {
				empty = append(empty, revRange{at, rev})
			}
		}
	}
	add(from, n)
	for _, c := range d.pastCounts[first:end] {
		if c.rev == from || c.rev == to {
			continue
		}
		leave(c.rev)
		at = c.rev
		n = d.entriesAt(c.rev) - 1
		add(at, n)
	}
	leave(to)
	add(to, d.entriesAt(to))
	d.pastCounts = slices.Replace(d.pastCounts, first, end, counts...)
	return empty
}

// pastIndex returns the index of e, a version of n, in n.past. It returns
// len(n.past) for the newest version. The search starts at the oldest versions.
func (n *node) pastIndex(e *Event) int {
	end := 4
	for end < len(n.past) && n.past[end-1].Rev < e.Rev {
		end *= 2
	}
	end = min(end, len(n.past))
	return sort.Search(end, func(i int) bool { return n.past[i].Rev >= e.Rev })
}
