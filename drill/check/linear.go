package check

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// fileState is the model's state of one path. After a write of unknown outcome no client
// knows the file's rev. Then rev is unknownRev, and the actual rev is greater than
// lowerBound.
type fileState struct {
	value      string
	rev        int64 // 0: no file
	lowerBound int64 // for a missing file: the rev of its deletion or an earlier one
	final      bool  // no later operation observes the file
}

const unknownRev = -1

// minRev returns a rev that the next write must exceed.
func (f fileState) minRev() int64 {
	return max(f.rev, f.lowerBound)
}

// access is the effect of one operation on one path, or what the operation observed
// there. The model checks each path separately: a history can only have an order if
// the operations on each path have one. Serializable checks all paths together.
type access struct {
	op   Op
	read bool // op read its Value at its Rev
	part Part // the part of op, unless read is set
	// failed means that the condition of part failed when the file was at op.Rev.
	failed bool
	// end marks the access that follows all results. It belongs to no operation.
	end bool
}

// accessesOf returns the accesses of o by path. all holds all paths of the history.
func accessesOf(o Op, all []string) map[string]access {
	out := map[string]access{}
	switch {
	case o.Outcome == Failed || o.Outcome == TooLate || o.Kind == Local || o.Kind == List && o.At != 0:
		// it had no effect and observed nothing about the current state
	case o.Kind == Read && o.Outcome == OK:
		out[o.Path] = access{op: o, read: true}
	case o.Kind == List && o.Outcome == OK:
		for _, path := range all {
			if Match(o.Path, path) {
				out[path] = access{op: Op{Client: o.Client, Kind: Read, Path: path, Call: o.Call, Return: o.Return}, read: true}
			}
		}
		for _, f := range o.Files {
			t := out[f.Path]
			t.op.Path = f.Path
			t.op.Value = f.Value
			t.op.Rev = f.Rev
			t.read = true
			out[f.Path] = t
		}
	case o.Writes():
		for i, part := range partsOf(o) {
			t := access{op: o, part: part, failed: o.Outcome == Mismatch && i == o.Index}
			if o.Outcome != Mismatch || i <= o.Index {
				out[part.Path] = t
			}
		}
	}
	return out
}

// Linearizable searches for an order of the operations on each path that is
// consistent with all results. If it can't decide within limit, it returns an
// error.
func Linearizable(ops []Op, limit time.Duration) error {
	var end time.Duration
	paths := map[string]bool{}
	for _, o := range ops {
		end = max(end, o.Return)
		if o.Kind != List && o.Kind != Txn {
			paths[o.Path] = true
		}
		for _, part := range o.Parts {
			paths[part.Path] = true
		}
	}
	byPath := map[string][]porcupine.Operation{}
	all := slices.Collect(maps.Keys(paths))
	for _, o := range ops {
		back := o.Return
		if o.Outcome == Unknown {
			back = end + 2 // it may take effect at any later time
		}
		for path, t := range accessesOf(o, all) {
			byPath[path] = append(byPath[path], porcupine.Operation{
				ClientId: o.Client, Input: t, Output: t, Call: int64(o.Call), Return: int64(back),
			})
		}
	}
	var p Problems
	m := model()
	deadline := time.Now().Add(limit)
	last := porcupine.Operation{Input: access{end: true}, Call: int64(end + 1), Return: int64(end + 1)}
	for path, history := range byPath {
		switch porcupine.CheckOperationsTimeout(m, append(history, last), max(time.Until(deadline), time.Millisecond)) {
		case porcupine.Illegal:
			p.addf("not linearizable: %s, %d operations\n%s", path, len(history), lastOps(history))
		case porcupine.Unknown:
			p.addf("undecided: %s, %d operations, after %v", path, len(history), limit)
		}
	}
	return p.err()
}

func model() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return fileState{} },
		Step: func(state, input, _ any) (bool, any) {
			next, ok := step(state.(fileState), input.(access))
			return ok, next
		},
		DescribeOperation: func(input, _ any) string { return fmt.Sprint(input.(access).op) },
	}
}

// step returns the state after t, and whether t can have its outcome in state f.
//
// A write of unknown outcome either changes the file, or comes after the end of the history.
// If it could do nothing at any place, the search would try every subset of such writes there.
func step(f fileState, t access) (next fileState, ok bool) {
	o, part := t.op, t.part
	switch {
	case t.end, f.final:
		return fileState{final: true}, true
	case t.read && o.Rev == 0:
		return f, f.rev == 0
	case t.read:
		return fileState{value: o.Value, rev: o.Rev}, f.value == o.Value && f.mayHaveRev(o.Rev)
	case o.Outcome == Unknown:
		next = f.after(part, unknownRev)
		return next, f.mayHold(part) && next != f
	case t.failed:
		if !f.mayHaveRev(o.Rev) || holds(part, o.Rev) || !part.hasCondition() {
			return f, false
		}
		if f.rev != o.Rev {
			f.rev, f.lowerBound = o.Rev, 0
		}
		return f, true
	case !f.mayHold(part):
		return f, false
	case o.Outcome == Mismatch:
		return f, true // another condition of the transaction failed
	}
	return f.after(part, o.Rev), o.Rev > f.minRev()
}

// after returns the file after a part is applied at rev.
func (f fileState) after(p Part, rev int64) fileState {
	known := max(rev, f.minRev())
	switch {
	case p.Del:
		return fileState{lowerBound: known}
	case !p.Set:
		return f
	case rev == unknownRev:
		return fileState{value: p.Value, rev: rev, lowerBound: known}
	}
	return fileState{value: p.Value, rev: rev}
}

// mayHaveRev reports whether the file's rev can be rev.
func (f fileState) mayHaveRev(rev int64) bool {
	return f.rev == rev || f.rev == unknownRev && rev > f.lowerBound
}

// mayHold reports whether the part's condition can hold.
func (f fileState) mayHold(p Part) bool {
	if f.rev == unknownRev {
		return !p.Missing && (p.If == 0 || p.If > f.lowerBound)
	}
	return holds(p, f.rev)
}

// lastOps formats the last operations of a history that has no valid order.
func lastOps(history []porcupine.Operation) string {
	const shown = 12
	s := ""
	for _, h := range history[max(0, len(history)-shown):] {
		s += fmt.Sprintf("  %v\n", h.Input.(access).op)
	}
	return s
}
