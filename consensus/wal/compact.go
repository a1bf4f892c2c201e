package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"
)

// Compact drops the entries up to index, which has the given term. The caller must
// have a durable checkpoint that covers them. Compact removes segments that have
// only dropped entries. If no segment can be removed, it changes only memory, and
// the next batch stores the new base. Compact does nothing if index is at or below
// the current base.
//
// It returns ErrNotInLog if index is not in the log or has another term. Any other
// error is final, as in Append.
func (l *Log) Compact(index, term uint64) error {
	l.rmu.Lock()
	defer l.rmu.Unlock()
	dead, err := l.compact(index, term)
	if err != nil || dead == 0 {
		return err
	}
	return l.removeOldest(dead)
}

// compact moves the base and returns the number of segments without a live entry.
// If there are any, the new base is durable: otherwise a replay of the remaining
// segments would miss the removed ones. The caller holds rmu.
func (l *Log) compact(index, term uint64) (dead int, err error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	if err := l.failure(); err != nil {
		return 0, err
	}
	x := &l.index
	if index <= x.base {
		return 0, nil
	}
	if index > x.last() {
		return 0, fmt.Errorf("%w: compact to %d, last entry %d", ErrNotInLog, index, x.last())
	}
	if have := x.refs[index-x.lo].term; have != term {
		return 0, fmt.Errorf("%w: compact to %d of term %d, but the entry has term %d", ErrNotInLog, index, term, have)
	}
	l.mu.Lock()
	err = x.compact(index, term)
	l.cache.compact(index)
	l.mu.Unlock()
	l.metaDirty = true
	if err != nil {
		return 0, l.fail(err)
	}
	dead = l.deadSegments()
	if dead == 0 {
		return 0, nil
	}
	if err := l.flush(); err != nil {
		return 0, l.fail(err)
	}
	return l.deadSegments(), nil // flush may have rotated
}

// Reset makes the log continue after a snapshot: it has no entries, FirstIndex is
// index+1 and Term(index) is term. hs replaces the HardState; if it is nil, term
// and vote are kept. Commit becomes index. The change is durable when Reset
// returns.
//
// The commit point is one batch, the first of a new segment, so a crash leaves the
// old log or the new one. The old segments are removed afterwards.
//
// Reset returns ErrNotInLog if hs.Commit is above index. Any other error is final, as
// in Append.
func (l *Log) Reset(index, term uint64, hs *raftpb.HardState) error {
	l.rmu.Lock()
	defer l.rmu.Unlock()
	dead, err := l.reset(Position{index, term}, hs)
	if err != nil {
		return err
	}
	return l.removeOldest(dead)
}

// reset writes the batch and returns the number of segments that are no longer
// needed. The caller holds rmu.
func (l *Log) reset(to Position, hs *raftpb.HardState) (dead int, err error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	if err := l.failure(); err != nil {
		return 0, err
	}
	if hs.GetCommit() > to.Index {
		return 0, fmt.Errorf("%w: commit %d, reset to %d", ErrNotInLog, hs.GetCommit(), to.Index)
	}
	h := l.index.hs
	if hs != nil {
		h = hardState{term: hs.GetTerm(), vote: hs.GetVote()}
	}
	h.commit, h.set = to.Index, true
	if err := l.write(batch{hs: h, reset: &to}, true); err != nil {
		return 0, l.fail(err)
	}
	return len(l.segments) - 1, nil
}

// deadSegments counts the oldest segments that have no entry above the base. They
// may be removed only if the active segment has a batch, because its first batch
// may then be the only one with the current base. The caller holds wmu, and rmu
// except in Open.
func (l *Log) deadSegments() int {
	n := 0
	for n < len(l.segments)-1 && l.segments[n].maxIndex <= l.index.base {
		n++
	}
	return n
}

// removeOldest removes the n oldest segments. Each removal is durable before the
// next, so a crash never leaves a gap in the sequence. The caller holds rmu, except
// in Open.
func (l *Log) removeOldest(n int) error {
	for range n {
		l.mu.Lock()
		s := l.segments[0]
		l.segments = l.segments[1:]
		l.mu.Unlock()
		l.size.Add(-s.end)
		// If a reader still uses s, its read fails, and readError translates the
		// error.
		s.file.Close()
		if err := l.o.FS.Remove(filepath.Join(l.o.Dir, s.name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return l.fail(fmt.Errorf("wal: remove %s: %w", s.name, err))
		}
		if err := l.o.FS.SyncDir(l.o.Dir); err != nil {
			return l.fail(fmt.Errorf("wal: remove %s: %w", s.name, err))
		}
	}
	return nil
}
