package wal

import (
	"errors"
	"fmt"
	"io/fs"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// FirstIndex returns the index after the last compacted entry. The entry itself may
// not exist yet.
func (l *Log) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.index.base + 1, nil
}

// LastIndex returns the index of the newest entry, or FirstIndex-1 if the log is
// empty.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.index.last(), nil
}

// Term returns the term of entry i. It returns raft.ErrCompacted if i is below
// FirstIndex-1, and raft.ErrUnavailable if i is above LastIndex.
func (l *Log) Term(i uint64) (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	x := &l.index
	switch {
	case i < x.base:
		return 0, raft.ErrCompacted
	case i == x.base:
		return x.baseTerm, nil
	case i > x.last():
		return 0, raft.ErrUnavailable
	}
	return x.refs[i-x.lo].term, nil
}

// Entries returns the entries in [lo, hi), up to maxSize bytes of protobuf, but at
// least one. The caller may change the slice, but not the entries. Errors are
// raft.ErrCompacted, raft.ErrUnavailable, and *CorruptError if the disk returns
// wrong data.
func (l *Log) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	uncached, entries, err := l.locateEntries(lo, hi, maxSize)
	if err != nil || len(uncached) == 0 {
		return entries, err
	}
	i := 0
	for i < len(uncached) {
		n := adjacent(uncached[i:])
		if err := readRun(uncached[i:i+n], entries[i:i+n], lo+uint64(i)); err != nil {
			return nil, l.readError(err, lo)
		}
		i += n
	}
	return entries, nil
}

// entryLocation is an entryRef with its segment.
type entryLocation struct {
	entryRef
	seg *segment
}

// locateEntries selects the entries to return. The last ones come from the cache and are
// already set. The first ones must be read from disk; uncached has their locations.
func (l *Log) locateEntries(lo, hi, maxSize uint64) (uncached []entryLocation, entries []*raftpb.Entry, err error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	x := &l.index
	switch {
	case errors.Is(l.err, ErrClosed):
		return nil, nil, ErrClosed
	case lo <= x.base:
		return nil, nil, raft.ErrCompacted
	case hi > x.last()+1:
		return nil, nil, raft.ErrUnavailable
	case lo >= hi:
		return nil, nil, nil
	}
	n, size := uint64(0), uint64(0)
	for _, r := range x.refs[lo-x.lo : hi-x.lo] {
		size += uint64(r.proto)
		if n > 0 && size > maxSize {
			break
		}
		n++
	}
	entries = make([]*raftpb.Entry, n)
	for i := range entries {
		entries[i] = l.cache.get(lo + uint64(i))
		if entries[i] == nil {
			r := x.refs[lo+uint64(i)-x.lo]
			uncached = append(uncached, entryLocation{r, l.segments[r.segment-uint32(l.segments[0].seq)]})
		}
	}
	return uncached, entries, nil
}

// adjacent returns how many of the first refs fit into one read.
func adjacent(refs []entryLocation) int {
	first := refs[0]
	n := 1
	for n < len(refs) && refs[n].seg == first.seg && refs[n].off > first.off &&
		refs[n].off+refs[n].size-first.off <= readSpan {
		n++
	}
	return n
}

// readRun reads adjacent entries with one read. All are in one segment, and the
// first has index lo. It needs no lock, because written data is never overwritten.
func readRun(refs []entryLocation, out []*raftpb.Entry, lo uint64) error {
	s := refs[0].seg
	first := refs[0]
	last := refs[len(refs)-1]
	buf := make([]byte, last.off+last.size-first.off)
	if _, err := s.file.ReadAt(buf, int64(first.off)); err != nil {
		return fmt.Errorf("wal: read %s at %d: %w", s.name, first.off, err)
	}
	for i, r := range refs {
		at := r.off - first.off
		e, err := decodeEntry(buf[at:at+r.size:at+r.size], true)
		if err == nil && (e.index != lo+uint64(i) || e.term != r.term) {
			err = fmt.Errorf("found entry %d of term %d", e.index, e.term)
		}
		if err != nil {
			return &CorruptError{s.name, int64(r.off), fmt.Sprintf("entry %d: %v", lo+uint64(i), err)}
		}
		out[i] = e.proto()
	}
	return nil
}

// readError translates the error of a read whose segment was removed at the same
// time. The result is the error that a later call would return.
func (l *Log) readError(err error, lo uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	switch {
	case errors.Is(l.err, ErrClosed):
		return ErrClosed
	case lo <= l.index.base:
		return raft.ErrCompacted
	case errors.Is(err, fs.ErrClosed): // Reset to an index below lo
		return raft.ErrUnavailable
	}
	return err
}
