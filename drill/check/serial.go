package check

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Serializable checks strict serializability of all operations on all paths against the committed
// log. The revs give the order of the writes. For each read and each rejected write, Serializable
// looks for a position in this order at which the state is exactly what the operation observed.
// Positions must agree with real time: an operation can't precede an operation that returned before
// its call. Serializable assigns the lowest possible position to each operation. If an operation
// has no valid position then, no other choice would give it one.
//
// A write of unknown outcome has its position in the log, if any, and may take
// effect at any time after its call. ExactlyOnce checks the effects of writes.
func Serializable(ops []Op, l *ChangeLog) error {
	applied := l.byID()
	type moment struct {
		at   time.Duration
		ends bool
		op   int
	}
	var moments []moment
	for i, o := range ops {
		if hasPosition(o) {
			moments = append(moments, moment{o.Call, false, i}, moment{o.Return, true, i})
		}
	}
	slices.SortStableFunc(moments, func(a, b moment) int {
		if c := cmp.Compare(a.at, b.at); c != 0 || a.ends == b.ends {
			return c
		} else if a.ends {
			return 1 // operations that touch at one instant are concurrent
		}
		return -1
	})
	var p Problems
	floor := int64(0) // the highest position of all returned operations
	floorOp := -1     // the operation at that position
	floors := make([]int64, len(ops))
	floorOps := make([]int, len(ops))
	for _, m := range moments {
		o := ops[m.op]
		if !m.ends {
			floors[m.op] = floor
			floorOps[m.op] = floorOp
			if o.Outcome == Unknown {
				if revs := applied[o.ID]; len(revs) > 0 && revs[0] <= floor {
					p.addf("before its call: %v was applied at %d, after %v had returned", o, revs[0], ops[floorOp])
				}
			}
			continue
		}
		if o.Outcome == Unknown {
			continue
		}
		place, ok := l.position(o, floors[m.op])
		if !ok {
			if i := floorOps[m.op]; i >= 0 {
				p.addf("stale or impossible: %v, after %v had returned", o, ops[i])
			} else {
				p.addf("impossible: %v", o)
			}
			continue
		}
		if place > floor {
			floor, floorOp = place, m.op
		}
	}
	return p.err()
}

// hasPosition reports whether o has a position in the order.
func hasPosition(o Op) bool {
	switch {
	case o.Outcome == Failed || o.Outcome == TooLate || o.Kind == Local || o.Kind == List && o.At != 0:
		return false
	case o.Outcome == Unknown:
		return o.Writes()
	}
	return true
}

// observation is the state of one path as an operation saw it: the file's rev was
// in [least, most]. If both are 0, the file did not exist.
type observation struct {
	path        string
	least, most int64
}

// position returns the rev of o if it is a successful write. Otherwise it returns
// the lowest rev, starting at floor, whose state matches what o observed. It
// returns false if o has no valid position.
func (l *ChangeLog) position(o Op, floor int64) (int64, bool) {
	if o.Writes() && o.Outcome == OK {
		return o.Rev, o.Rev > floor && o.Rev <= l.Rev()
	}
	at := floor
	wants := l.observations(o)
	for i := 0; i < len(wants); i++ {
		w := wants[i]
		e, next, _ := l.At(w.path, at)
		if e.Rev >= w.least && e.Rev <= w.most {
			continue
		}
		if next == 0 {
			return 0, false
		}
		at, i = next, -1 // start over at the path's next change
	}
	return at, true
}

// observations returns what a read or a rejected write observed.
func (l *ChangeLog) observations(o Op) []observation {
	exact := func(path string, rev int64) observation { return observation{path, rev, rev} }
	switch o.Kind {
	case List:
		var all []observation
		seen := map[string]int64{}
		for _, f := range o.Files {
			seen[f.Path] = f.Rev
		}
		m := newMatcher(o.Path)
		for path := range l.paths {
			if m.match(path) {
				all = append(all, exact(path, seen[path]))
			}
		}
		return all
	case Txn:
		var all []observation
		for i, part := range o.Parts[:o.Index+1] {
			switch {
			case i == o.Index:
				all = append(all, exact(part.Path, o.Rev))
			case part.Missing:
				all = append(all, exact(part.Path, 0))
			case part.If != 0:
				all = append(all, observation{part.Path, 1, part.If})
			}
		}
		return all
	}
	return []observation{exact(o.Path, o.Rev)}
}

// byID returns the revs at which the changes of each write appear.
func (l *ChangeLog) byID() map[string][]int64 {
	revs := map[string][]int64{}
	for i, step := range l.steps {
		rev := int64(i + 1)
		for _, e := range step {
			if at := revs[e.ID]; e.ID != "" && (len(at) == 0 || at[len(at)-1] != rev) {
				revs[e.ID] = append(at, rev)
			}
		}
	}
	return revs
}

// Answers checks the results of operations regardless of their time:
//   - The log has the file that a read returned, with the same value.
//   - A condition that failed did not hold at the rev that the mismatch reported.
//   - A list at a past rev equals the tree at that rev.
//   - A rev that was too late is older than a history of the given number of revs.
func Answers(ops []Op, l *ChangeLog, history int64) error {
	var p Problems
	for _, o := range ops {
		switch {
		case o.Outcome == TooLate:
			if o.At >= o.Rev || o.Rev > l.maxOldest(history) {
				p.addf("not too late: %v, with %d revs in total, of which %d are kept", o, l.Rev(), history)
			}
		case (o.Kind == Read || o.Kind == Local) && o.Outcome == OK && o.Rev != 0:
			if e, _, ok := l.At(o.Path, o.Rev); !ok || e.Rev != o.Rev || e.Value != o.Value {
				p.addf("read a file that was never written: %v; the log has %v", o, e)
			}
		case o.Kind == List && o.Outcome == OK:
			p = append(p, l.checkList(o)...)
		case o.Outcome == Mismatch && conditionHeld(o):
			p.addf("mismatch although the condition holds: %v", o)
		}
	}
	return p.err()
}

// checkList checks the files of a list, and compares them with the tree at o.At if
// that is set.
func (l *ChangeLog) checkList(o Op) Problems {
	var p Problems
	if o.At != 0 {
		if err := l.SameFiles("a list", o.Path, o.At, o.Files); err != nil {
			p = append(p, err.(Problems)...)
		}
	}
	for i, f := range o.Files {
		if e, _, ok := l.At(f.Path, f.Rev); !ok || e != f {
			p.addf("listed a file that was never written: %v; the log has %v", f, e)
		}
		if i > 0 && o.Files[i-1].Path >= f.Path {
			p.addf("not in order: %s after %s in %v", f.Path, o.Files[i-1].Path, o)
		}
	}
	return p
}

// conditionHeld reports whether the condition that failed holds in the state that
// the mismatch reported.
func conditionHeld(o Op) bool {
	part := Part{Missing: o.Kind == CAS && o.If == 0, If: o.If}
	switch {
	case o.Kind == Txn && o.Index < len(o.Parts):
		part = o.Parts[o.Index]
	case o.Kind == Del && o.If == 0:
		part.If = math.MaxInt64
	}
	return holds(part, o.Rev)
}

// holds reports whether the part's condition holds for a file at rev. 0 means that
// the file does not exist.
func holds(p Part, rev int64) bool {
	switch {
	case p.Missing:
		return rev == 0
	case p.If != 0:
		return rev != 0 && rev <= p.If
	}
	return true
}
