package wal

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// entryRef locates the record body of an entry.
type entryRef struct {
	term    uint64
	segment uint32 // low 32 bits of the segment's sequence number
	off     uint32
	size    uint32
	proto   uint32 // proto.Size of the entry
}

// entryIndex describes the entries of the log without their data. Append and replay
// change it with the same methods, so Open restores what Append accepted.
//
// Outside replay, lo is base+1 and refs[i] describes entry lo+i. If the oldest
// segments were removed, lo may be above base+1 during replay, until the record of
// the compaction is read.
type entryIndex struct {
	base, baseTerm uint64 // last compacted entry
	lo             uint64
	refs           []entryRef
	hs             hardState
}

func (x *entryIndex) last() uint64 { return x.lo + uint64(len(x.refs)) - 1 }

// put adds entry i. If it exists, put replaces it and drops all later entries.
func (x *entryIndex) put(i uint64, r entryRef) error {
	switch {
	case i <= x.base:
		return fmt.Errorf("entry %d is at or below the base %d", i, x.base)
	case i > x.last()+1:
		return fmt.Errorf("entry %d follows entry %d", i, x.last())
	case i < x.lo:
		x.lo, x.refs = i, x.refs[:0]
	}
	x.refs = append(x.refs[:i-x.lo], r)
	return nil
}

// compact drops the entries up to i.
func (x *entryIndex) compact(i, term uint64) error {
	if i < x.base || i > x.last() {
		return fmt.Errorf("base %d is outside the log, which has %d to %d", i, x.base, x.last())
	}
	x.base, x.baseTerm = i, term
	if i >= x.lo {
		x.refs = x.refs[i-x.lo+1:]
		x.lo = i + 1
	}
	x.raiseCommit()
	return nil
}

// reset drops all entries. The next entry is i+1.
func (x *entryIndex) reset(i, term uint64) {
	x.base = i
	x.baseTerm = term
	x.lo = i + 1
	x.refs = nil
	x.raiseCommit()
}

// raiseCommit keeps the commit index at or above the base: compacted entries were
// committed, and raft rejects a lower commit index at its start.
func (x *entryIndex) raiseCommit() {
	if x.hs.commit < x.base {
		x.hs.commit, x.hs.set = x.base, true
	}
}

func (x *entryIndex) setHardState(h hardState) {
	x.hs = h
	x.raiseCommit()
}

// check verifies the index after replay.
func (x *entryIndex) check() error {
	if x.lo > x.base+1 {
		return fmt.Errorf("entries %d to %d are missing: an older segment was removed", x.base+1, x.lo-1)
	}
	if x.hs.commit > x.last() {
		return fmt.Errorf("entry %d is committed, but the log ends at %d", x.hs.commit, x.last())
	}
	return nil
}

// entryCache holds the newest entries up to a number of bytes. They are consecutive and
// end with the last entry of the log. The entries are shared with the caller of
// Append and never changed.
type entryCache struct {
	lo      uint64 // index of entries[0]
	entries []*raftpb.Entry
	bytes   int64
	limit   int64
}

func entryCost(e *raftpb.Entry) int64 { return int64(len(e.GetData())) + cacheOverhead }

// add appends e and evicts the oldest entries if necessary. It first drops the
// entries that e replaces.
func (c *entryCache) add(e *raftpb.Entry) {
	if i := e.GetIndex(); len(c.entries) == 0 || i < c.lo || i > c.lo+uint64(len(c.entries)) {
		c.clear()
		c.lo = i
	} else {
		c.dropBack(int(i - c.lo))
	}
	c.entries = append(c.entries, e)
	c.bytes += entryCost(e)
	for c.bytes > c.limit {
		c.dropFront()
	}
}

// dropBack keeps the first n entries.
func (c *entryCache) dropBack(n int) {
	for i := n; i < len(c.entries); i++ {
		c.bytes -= entryCost(c.entries[i])
		c.entries[i] = nil
	}
	c.entries = c.entries[:n]
}

func (c *entryCache) dropFront() {
	c.bytes -= entryCost(c.entries[0])
	c.entries[0] = nil
	c.entries = c.entries[1:]
	c.lo++
}

// compact drops the entries up to i.
func (c *entryCache) compact(i uint64) {
	for len(c.entries) > 0 && c.lo <= i {
		c.dropFront()
	}
}

func (c *entryCache) clear() { c.entries, c.bytes = nil, 0 }

// get returns entry i, or nil if it is not in the cache.
func (c *entryCache) get(i uint64) *raftpb.Entry {
	if i < c.lo || i-c.lo >= uint64(len(c.entries)) {
		return nil
	}
	return c.entries[i-c.lo]
}
