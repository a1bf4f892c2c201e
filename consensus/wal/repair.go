package wal

import (
	"errors"
	"fmt"
	"path/filepath"
)

// repair replaces a damaged log by one segment that continues the checkpoint, with the
// same HardState and the same later entries. If these are not certain, it returns an
// error and changes nothing.
//
// The commit point is the rename of the complete segment. It begins with a reset, so
// after a crash the older segments don't matter, and the next Open removes them.
func repair(o Options) error {
	checkpoint, err := o.Checkpoint()
	if err != nil {
		return err
	}
	r, err := Salvage(o, checkpoint.Index)
	if err != nil {
		return err
	}
	b := batch{hs: r.hs, reset: &checkpoint}
	if b.entries, err = r.After(checkpoint); err != nil {
		return err
	}
	if b.hs.term < checkpoint.Term { // a snapshot was installed, but the log not yet reset
		b.hs = hardState{term: checkpoint.Term, set: true}
	}
	names, _, err := listSegments(&o)
	if err != nil {
		return err
	}
	newest, _, _ := parseSegmentName(names[len(names)-1])
	if err := writeSegment(o, newest+1, r.batch+1, b); err != nil {
		return err
	}
	for _, name := range names {
		if err := o.FS.Remove(filepath.Join(o.Dir, name)); err != nil {
			return fmt.Errorf("wal: remove %s: %w", name, err)
		}
		if err := o.FS.SyncDir(o.Dir); err != nil {
			return fmt.Errorf("wal: remove %s: %w", name, err)
		}
	}
	return nil
}

// writeSegment atomically creates segment seq, with b as its batch number first. b must
// be a reset.
func writeSegment(o Options, seq, first uint64, b batch) error {
	var l Log
	l.encode(b, false)
	size := max(o.SegmentSize, roundUp(sectorSize+int64(len(l.buf))))
	if size > maxSegmentSize {
		return errors.New("the entries after the checkpoint don't fit into a segment")
	}
	h := segmentHeader{
		bootstrap: o.BootstrapID, node: o.Node, size: size, salt: o.newSalt(),
		seq: seq, first: b.reset.Index + 1, batch: first,
	}
	data := h.encode()
	data = append(data, sealBatch(l.buf, headerSum(data), first, first-1)...)
	p := prepare(o.FS, o.Dir, oversizeName, size)
	if p.err != nil {
		return p.err
	}
	defer p.file.Close()
	name := segmentName(h.seq, h.first)
	if err := install(o.FS, o.Dir, p, name, data); err != nil {
		return fmt.Errorf("wal: create segment %s: %w", name, err)
	}
	return nil
}
