package check

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
)

// ChangeLog is the complete committed log of a store, indexed by rev and by path.
type ChangeLog struct {
	steps       [][]Event          // steps[r-1] holds the changes of rev r
	paths       map[string][]Event // the changes of each path, in order
	forgettable map[int64]bool     // revs whose only change a store may have forgotten
}

// NewChangeLog returns the ChangeLog of a log that begins with rev 1 and includes all
// paths.
func NewChangeLog(log []Event) (*ChangeLog, error) {
	if err := checkComplete(log); err != nil {
		return nil, err
	}
	l := &ChangeLog{paths: map[string][]Event{}}
	for len(log) > 0 {
		n := 1
		for n < len(log) && log[n].Rev == log[0].Rev {
			n++
		}
		l.add(log[:n])
		log = log[n:]
	}
	return l, nil
}

// add appends the changes of the next rev.
func (l *ChangeLog) add(step []Event) {
	l.steps = append(l.steps, step)
	for _, e := range step {
		l.paths[e.Path] = append(l.paths[e.Path], e)
	}
}

// Rev returns the last rev.
func (l *ChangeLog) Rev() int64 { return int64(len(l.steps)) }

// Log returns all changes in order.
func (l *ChangeLog) Log() []Event { return slices.Concat(l.steps...) }

// ChangesAt returns the changes of one rev, or nil if the log does not have the rev.
func (l *ChangeLog) ChangesAt(rev int64) []Event {
	if rev < 1 || rev > l.Rev() {
		return nil
	}
	return l.steps[rev-1]
}

// At returns the file at path as of rev, and the rev of the next change of the
// path, or 0 if there is no later change. If the file did not exist at rev, ok is
// false.
func (l *ChangeLog) At(path string, rev int64) (e Event, next int64, ok bool) {
	all := l.paths[path]
	i := sort.Search(len(all), func(i int) bool { return all[i].Rev > rev })
	if i < len(all) {
		next = all[i].Rev
	}
	if i == 0 || all[i-1].Del {
		return Event{}, next, false
	}
	return all[i-1], next, true
}

// Files returns the files that match glob at rev, sorted by path.
func (l *ChangeLog) Files(glob string, rev int64) []Event {
	m := newMatcher(glob)
	var out []Event
	for path := range l.paths {
		if e, _, ok := l.At(path, rev); ok && m.match(path) {
			out = append(out, e)
		}
	}
	slices.SortFunc(out, func(a, b Event) int { return cmp.Compare(a.Path, b.Path) })
	return out
}

// WatchSegment holds the events of one watch of all paths. It has all changes of each
// rev that it contains, and may skip only revs of volatile files.
type WatchSegment struct {
	From   string // node that the watch was connected to
	Events []Event
}

// merger combines watch segments.
type merger struct {
	p      Problems
	steps  map[int64][]Event
	source map[int64]string
	last   int64
	// skips lists the gaps within segments.
	skips []skip
}

type skip struct {
	from        string
	after, next int64
}

// Merge builds the committed log from watches of all paths, at all nodes and at
// different times. It reports contradicting segments as problems of the store. It
// also reports gaps within a segment, unless the store may have forgotten the
// missing changes.
//
// written has the acknowledged writes to volatile files. Merge uses it to fill in
// revs that no watch received. unsure is the number of writes to such files whose
// outcome is unknown. holes are the revs that are still missing. They are not the
// fault of the store, but the log can't be used for checks without them.
func Merge(segments []WatchSegment, volatile string, written []Event, unsure int) (log *ChangeLog, holes []int64, err error) {
	m := merger{steps: map[int64][]Event{}, source: map[int64]string{}}
	for _, s := range segments {
		m.add(s)
	}
	glob := newMatcher(volatile)
	for _, e := range written {
		if m.steps[e.Rev] == nil && glob.match(e.Path) {
			m.steps[e.Rev] = []Event{e}
		}
	}
	log = &ChangeLog{paths: map[string][]Event{}}
	for rev := int64(1); rev <= m.last; rev++ {
		if m.steps[rev] == nil {
			holes = append(holes, rev)
		}
		log.add(m.steps[rev])
	}
	log.MarkVolatile(volatile)
	for _, k := range m.skips {
		for rev := k.after + 1; rev < k.next; rev++ {
			if m.steps[rev] == nil && len(holes) <= unsure || log.forgettable[rev] {
				continue
			}
			m.p.addf("%s received rev %d right after %d", k.from, k.next, k.after)
			break
		}
	}
	return log, holes, m.p.err()
}

// add adds one segment.
func (m *merger) add(s WatchSegment) {
	for i := 0; i < len(s.Events); {
		rev := s.Events[i].Rev
		j := i
		for j < len(s.Events) && s.Events[j].Rev == rev {
			j++
		}
		switch {
		case i == 0:
		case rev < s.Events[i-1].Rev:
			m.p.addf("%s received rev %d right after %d", s.From, rev, s.Events[i-1].Rev)
		case rev > s.Events[i-1].Rev+1:
			m.skips = append(m.skips, skip{s.From, s.Events[i-1].Rev, rev})
		}
		step := s.Events[i:j]
		for k := 1; k < len(step); k++ {
			if slices.ContainsFunc(step[:k], func(e Event) bool { return e.Path == step[k].Path }) {
				m.p.addf("%s received two changes at rev %d of %s", s.From, rev, step[k].Path)
			}
		}
		if have, ok := m.steps[rev]; !ok {
			m.steps[rev] = step
			m.source[rev] = s.From
		} else if !slices.Equal(have, step) {
			m.p.addf("two histories: rev %d is %v at %s and %v at %s", rev, have, m.source[rev], step, s.From)
		}
		m.last = max(m.last, rev)
		i = j
	}
}

// SameFiles compares files that were read at rev with the committed log. Their order
// doesn't matter.
func (l *ChangeLog) SameFiles(what, glob string, rev int64, files []Event) error {
	got, want := map[string]Event{}, map[string]Event{}
	var p Problems
	for _, f := range files {
		if _, ok := got[f.Path]; ok {
			p.addf("%s has %s twice", what, f.Path)
		}
		got[f.Path] = f
	}
	for _, e := range l.Files(glob, rev) {
		want[e.Path] = e
	}
	return append(p, sameTree(fmt.Sprintf("%s at rev %d", what, rev), l.acceptOlder(got, want), want)...).err()
}

// SameHistory compares the history that a store still has, up to rev, with the committed log.
func (l *ChangeLog) SameHistory(what string, window []Event, rev int64) error {
	var p Problems
	if len(window) == 0 {
		return nil
	}
	var want []Event
	for r := window[0].Rev; r <= rev; r++ {
		want = append(want, l.ChangesAt(r)...)
	}
	has := map[int64]bool{}
	for _, e := range window {
		has[e.Rev] = true
	}
	want = l.skipForgotten(want, func(rev int64) bool { return has[rev] })
	for i := range max(len(want), len(window)) {
		switch {
		case i >= len(window):
			p.addf("%s has no %v in its history", what, want[i])
		case i >= len(want):
			p.addf("%s has %v in its history, which no watch received", what, window[i])
		case want[i] != window[i]:
			p.addf("%s has %v in its history, not %v", what, window[i], want[i])
		}
	}
	return p.err()
}

// checkComplete checks that a log of all paths begins with rev 1 and has no gaps.
func checkComplete(log []Event) error {
	var p Problems
	last := int64(0)
	for _, e := range log {
		if e.Rev != last && e.Rev != last+1 {
			p.addf("rev %d is followed by %v", last, e)
		}
		last = e.Rev
	}
	return p.err()
}

// sameTree compares a tree with the tree that results from the log.
func sameTree(what string, got, want map[string]Event) Problems {
	var p Problems
	for path, w := range want {
		if g, ok := got[path]; !ok {
			p.addf("%s lacks %v", what, w)
		} else if g != w {
			p.addf("%s has %v, want %v", what, g, w)
		}
	}
	for path, g := range got {
		if _, ok := want[path]; !ok {
			p.addf("%s has %v, which is not in the log", what, g)
		}
	}
	slices.Sort(p)
	return p
}
