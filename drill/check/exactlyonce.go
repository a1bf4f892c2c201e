package check

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// ExactlyOnce checks the effect of every write. It finds writes in the log by the ids
// of their changes.
//   - An acknowledged write is in the log once, at its rev and with exactly its
//     changes. Its conditions held.
//   - A write of unknown outcome is in the log once and completely, or not at
//     all.
//   - A rejected write is not in the log.
//   - Every change below the prefixes belongs to a write in ops.
func ExactlyOnce(ops []Op, l *ChangeLog, prefixes ...string) error {
	var p Problems
	revs := l.byID()
	known := make(map[string]bool, len(ops))
	for _, o := range ops {
		if !o.Writes() {
			continue
		}
		known[o.ID] = true
		at := revs[o.ID]
		switch {
		case len(at) > 1:
			p.addf("applied twice: %v is in the log at %v", o, at)
			continue
		case len(at) == 0:
			if o.Outcome == OK {
				p.addf("lost: %v is not in the log", o)
			}
			continue
		case o.Outcome == OK && at[0] != o.Rev:
			p.addf("applied at another rev: %v is in the log at %d", o, at[0])
		case o.Outcome != OK && o.Outcome != Unknown:
			p.addf("rejected but applied: %v is in the log at %d", o, at[0])
		}
		p = append(p, l.checkChanges(o, at[0])...)
	}
	for _, step := range l.steps {
		for _, e := range step {
			mine := slices.ContainsFunc(prefixes, func(dir string) bool { return strings.HasPrefix(e.Path, dir+"/") })
			if mine && !known[e.ID] {
				p.addf("no caller wrote %v", e)
			}
		}
	}
	return p.err()
}

// checkChanges checks that the changes at rev are exactly those of o, and that the
// conditions of o held before.
func (l *ChangeLog) checkChanges(o Op, rev int64) Problems {
	var p Problems
	want := map[string]Event{}
	for _, part := range partsOf(o) {
		before, _, _ := l.At(part.Path, rev-1)
		if part.hasCondition() && !holds(part, before.Rev) {
			p.addf("its condition did not hold: %v was applied at %d, when %s was at %d", o, rev, part.Path, before.Rev)
		}
		if part.Set || part.Del {
			want[part.Path] = Event{Path: part.Path, Value: part.Value, Rev: rev, Del: part.Del, ID: o.ID}
		}
	}
	got := map[string]Event{}
	for _, e := range l.ChangesAt(rev) {
		got[e.Path] = e
	}
	if !maps.Equal(got, want) {
		p.addf("incomplete or wrong: %v is %v in the log", o, slices.Collect(maps.Values(got)))
	}
	return p
}

// partsOf returns any write as the parts of a transaction.
func partsOf(o Op) []Part {
	switch o.Kind {
	case Write:
		return []Part{{Path: o.Path, Set: true, Value: o.Value}}
	case CAS:
		return []Part{{Path: o.Path, Missing: o.If == 0, If: o.If, Set: true, Value: o.Value}}
	case Del:
		most := cmp.Or(o.If, maxRev)
		return []Part{{Path: o.Path, If: most, Del: true}}
	}
	return o.Parts
}
