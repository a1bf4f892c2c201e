package wal

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Join combines the intact parts of several logs of one cluster. It returns the entries from
// a checkpoint to the newest entry that can be reached from there, in the order of
// Position.Compare. They are a part of the log that the leader of that entry had.
//
// Index and term identify an entry, and all entries before it, in every log of a cluster.
// So an entry follows another if one log shows them in a row, or if they have consecutive
// indexes and the same term.
func Join(checkpoint Position, logs ...*SalvagedLog) ([]*raftpb.Entry, error) {
	copies := map[Position]entryCopy{}
	for _, r := range logs {
		for p, c := range r.copies {
			other, ok := copies[p]
			if ok && !bytes.Equal(other.entry.GetData(), c.entry.GetData()) {
				return nil, fmt.Errorf("%w: two logs differ in entry %d of term %d", ErrForeign, p.Index, p.Term)
			}
			if other.previous == 0 {
				copies[p] = c
			}
		}
	}
	for _, r := range logs {
		// A log may lack the checkpoint's entry, and yet show that it continues it.
		if entries, _ := r.After(checkpoint); len(entries) > 0 {
			copies[Position{entries[0].GetIndex(), entries[0].GetTerm()}] = entryCopy{entries[0], checkpoint.Term}
		}
	}
	end := checkpoint
	before := map[Position]Position{checkpoint: {}} // of each position that can be reached
	for _, p := range slices.SortedFunc(maps.Keys(copies), Position.Compare) {
		q := Position{p.Index - 1, cmp.Or(copies[p].previous, p.Term)}
		if _, ok := before[q]; ok {
			before[p] = q
			end = p
		}
	}
	entries := make([]*raftpb.Entry, end.Index-checkpoint.Index)
	for p := end; p != checkpoint; p = before[p] {
		entries[p.Index-checkpoint.Index-1] = copies[p].entry
	}
	return entries, nil
}
