package wal

import (
	"cmp"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// Append adds entries and sets the HardState, unless hs is nil. A new entry at or
// below LastIndex replaces the old one and all entries after it. Entries that are
// already compacted or committed are skipped. The log keeps the entries, so the
// caller must not change them.
//
// With sync, Append returns when everything appended so far is durable. That takes
// one write and one fdatasync, which is the commit point. Without sync, the data
// may be lost until Close or a later call with sync succeeds. A HardState without
// entries is then not even written, but becomes part of the next batch.
//
// ErrGap, ErrCommitted, ErrNotInLog and ErrTooLarge reject the call and change
// nothing. Any other error is final: this and every later change returns it.
func (l *Log) Append(hs *raftpb.HardState, entries []*raftpb.Entry, sync bool) error {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	if err := l.failure(); err != nil {
		return err
	}
	entries, err := l.validate(hs, entries)
	if err != nil {
		return err
	}
	b := batch{hs: l.index.hs, entries: entries}
	if hs != nil {
		b.hs = hardState{hs.GetTerm(), hs.GetVote(), max(hs.GetCommit(), l.index.base), true}
	}
	changed := b.hs != l.index.hs
	switch {
	case len(entries) > 0, sync && (changed || l.metaDirty):
		err = l.write(b, sync)
	case sync:
		err = l.sync()
	case changed:
		l.metaDirty = true
		l.mu.Lock()
		l.index.setHardState(b.hs)
		l.mu.Unlock()
	}
	if err != nil {
		return l.fail(err)
	}
	return nil
}

// validate rejects entries and a HardState that would break the log. It returns the
// entries that are not in the log yet. The caller holds wmu.
func (l *Log) validate(hs *raftpb.HardState, entries []*raftpb.Entry) ([]*raftpb.Entry, error) {
	x := &l.index
	bytes := 0
	for i, e := range entries {
		if e.GetIndex() != entries[0].GetIndex()+uint64(i) {
			return nil, fmt.Errorf("%w: entry %d at position %d of a batch that starts at %d", ErrGap, e.GetIndex(), i, entries[0].GetIndex())
		}
		bytes += len(e.GetData()) + 64
		if bytes > MaxBatch {
			return nil, fmt.Errorf("%w: more than %d bytes", ErrTooLarge, MaxBatch)
		}
	}
	// Compacted and committed entries never change; raft never sends another entry
	// for their index.
	for len(entries) > 0 && entries[0].GetIndex() <= x.hs.commit {
		e := entries[0]
		if i := e.GetIndex(); i > x.base && x.refs[i-x.lo].term != e.GetTerm() {
			return nil, fmt.Errorf("%w: entry %d has term %d, the new one has term %d", ErrCommitted, i, x.refs[i-x.lo].term, e.GetTerm())
		}
		entries = entries[1:]
	}
	last := x.last()
	if len(entries) > 0 {
		if i := entries[0].GetIndex(); i > last+1 {
			return nil, fmt.Errorf("%w: entry %d after %d", ErrGap, i, last)
		}
		last = entries[len(entries)-1].GetIndex()
	}
	if hs.GetCommit() > last {
		return nil, fmt.Errorf("%w: commit %d, last entry %d", ErrNotInLog, hs.GetCommit(), last)
	}
	return entries, nil
}

// Seal makes everything durable, and ends the log with a batch that has no entries.
// Damage in the last batch can't be repaired, because that batch may have had a vote.
// So call Seal after a checkpoint. Any error is final, as in Append.
func (l *Log) Seal() error {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	if err := l.failure(); err != nil {
		return err
	}
	l.metaDirty = l.metaDirty || !l.sealed
	err := l.sync() // so that the new batch confirms all others as durable
	if err == nil {
		err = l.flush()
	}
	if err != nil {
		return l.fail(err)
	}
	return nil
}

// Position is the index and term of an entry.
type Position struct{ Index, Term uint64 }

// Compare orders the ends of two logs as an election does: by term, and then by index.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index))
}

// batch is the content of one write. It always has the HardState. encode adds the
// log's base to the first batch of a segment, to the next batch when metaDirty is
// set, and to a batch without entries. So each batch shows where the log ends.
type batch struct {
	hs      hardState
	entries []*raftpb.Entry
	reset   *Position // if set, the log restarts after this position
}

// encode stores b in l.buf, with space for the header. It returns the refs of the
// entries, with offsets relative to the batch. The caller holds wmu.
func (l *Log) encode(b batch, withBase bool) []entryRef {
	buf := append(l.buf[:0], make([]byte, batchHeaderLen)...)
	switch {
	case b.reset != nil:
		buf = appendUints(buf, recordReset, b.reset.Index, b.reset.Term)
	case withBase, len(b.entries) == 0:
		buf = appendUints(buf, recordBase, l.index.base, l.index.baseTerm, l.index.last())
	}
	if b.hs.set {
		buf = appendUints(buf, recordHardState, b.hs.term, b.hs.vote, b.hs.commit)
	}
	refs := make([]entryRef, len(b.entries))
	for i, e := range b.entries {
		var off, size int
		buf, off, size = appendEntry(buf, e)
		refs[i] = entryRef{term: e.GetTerm(), off: uint32(off), size: uint32(size), proto: uint32(bodyOf(e).protoSize())}
	}
	l.buf = buf
	return refs
}

// write writes b to disk and then makes it visible. It rotates to a new segment if
// b does not fit into the active one. Any error is final. The caller holds wmu.
func (l *Log) write(b batch, sync bool) error {
	refs := l.encode(b, l.metaDirty || l.active.end == sectorSize)
	if b.reset != nil || l.active.end+roundUp(int64(len(l.buf))) > l.active.size {
		refs = l.encode(b, true)
		first := l.index.last() + 1
		switch {
		case b.reset != nil:
			first = b.reset.Index + 1
		case len(b.entries) > 0:
			first = b.entries[0].GetIndex()
		}
		if err := l.rotate(first, int64(len(l.buf))); err != nil {
			return err
		}
	}
	s := l.active
	l.buf = sealBatch(l.buf, s.sum, l.written+1, l.durable)
	if _, err := s.file.WriteAt(l.buf, s.end); err != nil {
		return fmt.Errorf("wal: write %s at %d: %w", s.name, s.end, err)
	}
	start := s.end
	if err := l.zeroAhead(s, start+int64(len(l.buf))); err != nil {
		return err
	}
	l.written++
	l.unsynced += len(l.buf)
	l.metaDirty = false
	l.sealed = len(b.entries) == 0 && l.durable == l.written-1
	s.end += int64(len(l.buf))
	l.size.Add(int64(len(l.buf)))
	if cap(l.buf) > maxKeptBuffer {
		l.buf = nil
	}
	if sync {
		if err := l.sync(); err != nil {
			return err
		}
	}
	return l.publish(b, refs, start)
}

// zeroAhead writes zeros after a batch that ends at end, unless they are already
// there or the batch is large. Readers see no difference, because reserved space
// reads as zeros. But the first write to a reserved block changes the file's
// metadata, and fdatasync waits for that. Writing zeros ahead makes it wait only
// once for many batches.
//
// Linux caches the data of a large write in large units, and later counts a write
// of one sector as a write of the whole unit. Some file systems also store the
// whole unit. So the zeros are written in pieces of about the size of a batch. The
// caller holds wmu.
func (l *Log) zeroAhead(s *segment, end int64) error {
	if end <= s.zeroedTo || end-s.end > maxZeroAheadBatch {
		return nil
	}
	piece := roundUpTo(end-s.end, zeroPieceBytes)
	if l.zeros == nil {
		l.zeros = make([]byte, roundUpTo(maxZeroAheadBatch, zeroPieceBytes))
	}
	to := min(end+zeroAheadBytes, s.size)
	for at := end; at < to; {
		next := min(roundUpTo(at+1, piece), to)
		if _, err := s.file.WriteAt(l.zeros[:next-at], at); err != nil {
			return fmt.Errorf("wal: write zeros to %s at %d: %w", s.name, at, err)
		}
		at = next
	}
	s.zeroedTo = to
	return nil
}

// publish makes a written batch visible to readers. The caller holds wmu.
func (l *Log) publish(b batch, refs []entryRef, start int64) error {
	s := l.active
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.reset != nil {
		l.index.reset(b.reset.Index, b.reset.Term)
		l.cache.clear()
	}
	l.index.setHardState(b.hs)
	for i, r := range refs {
		e := b.entries[i]
		r.segment = uint32(s.seq)
		r.off += uint32(start)
		if err := l.index.put(e.GetIndex(), r); err != nil {
			return fmt.Errorf("wal: %w", err) // validate should have rejected it
		}
		l.cache.add(e)
		s.maxIndex = max(s.maxIndex, e.GetIndex())
	}
	return nil
}

// sync makes all written batches durable. The caller holds wmu.
func (l *Log) sync() error {
	if l.unsynced == 0 {
		return nil
	}
	begin := time.Now()
	if err := l.active.file.Datasync(); err != nil {
		return fmt.Errorf("wal: sync %s: %w", l.active.name, err)
	}
	if l.o.OnSync != nil {
		l.o.OnSync(time.Since(begin), l.unsynced)
	}
	l.durable, l.unsynced = l.written, 0
	return nil
}

// flush makes everything durable, including a HardState or base that is only in
// memory. The caller holds wmu.
func (l *Log) flush() error {
	if l.metaDirty {
		return l.write(batch{hs: l.index.hs}, true)
	}
	return l.sync()
}
