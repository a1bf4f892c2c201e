package wal

import (
	"errors"
	"fmt"
	"path/filepath"
)

// replayer reads the segments in order, for a Log that is being opened.
type replayer struct {
	l *Log
	// recent contains the offsets of the newest batches in the active segment:
	// those that no later batch confirms as durable.
	recent []int64
	// dirtyEnd is the end of the torn tail, which starts at the end of the active
	// segment's last batch. It is 0 without a torn tail.
	dirtyEnd int64
}

// batchStatus describes the data at the position of the next batch: it is a valid batch, or there
// is a reason why not.
type batchStatus string

const (
	valid      batchStatus = ""
	blank      batchStatus = "no batch header, the sector is zero"
	badHeader  batchStatus = "batch header fails its checksum"
	badSeq     batchStatus = "batch is out of sequence"
	badLength  batchStatus = "batch is longer than its segment"
	badPayload batchStatus = "batch fails its checksum"
)

// segment opens and replays one file. last means that the log has no later segment.
func (r *replayer) segment(name string, last bool) error {
	l := r.l
	s, w, err := r.header(name)
	if err != nil {
		return err
	}
	r.recent = r.recent[:0]
	for s.end < s.size {
		h, payload, v, err := readBatch(w, s, l.written+1)
		if err != nil {
			return err
		}
		if v != valid {
			r.dirtyEnd, err = classifyTail(w, badBatch{l.written + 1, v, h, payload}, last)
			return err
		}
		if err := r.apply(s, payload); err != nil {
			return &CorruptError{name, s.end, err.Error()}
		}
		l.written, l.durable = h.seq, h.seq // repairTail makes the newest ones durable
		r.recent = append(r.recent, s.end)
		if n := h.seq - min(h.durable, h.seq); uint64(len(r.recent)) > n {
			r.recent = r.recent[uint64(len(r.recent))-n:]
		}
		s.end += h.extent()
	}
	return nil
}

// header opens a segment, checks that it is the next one, and adds it to the log.
func (r *replayer) header(name string) (*segment, *segmentReader, error) {
	l := r.l
	f, err := l.o.FS.Open(filepath.Join(l.o.Dir, name))
	if err != nil {
		return nil, nil, fmt.Errorf("wal: open %s: %w", name, err)
	}
	s := &segment{name: name, file: f, end: sectorSize}
	previous := l.active
	l.segments = append(l.segments, s)
	l.active = s
	w, h, err := readHeader(&l.o, s)
	if err != nil {
		return nil, nil, err
	}
	if w.size != h.size {
		return nil, nil, &CorruptError{name, min(w.size, h.size), fmt.Sprintf("file has %d bytes, but was created with %d", w.size, h.size)}
	}
	return s, w, r.checkSequence(previous, s, h)
}

// readHeader reads the header of s, checks that it belongs to this file and this log,
// and copies its fields to s.
func readHeader(o *Options, s *segment) (w *segmentReader, h segmentHeader, err error) {
	corrupt := func(format string, a ...any) error {
		return &CorruptError{s.name, 0, fmt.Sprintf(format, a...)}
	}
	size, err := s.file.Size()
	if err != nil {
		return nil, h, fmt.Errorf("wal: size of %s: %w", s.name, err)
	}
	if size < sectorSize {
		return nil, h, &CorruptError{s.name, size, "file ends inside the segment header"}
	}
	w = &segmentReader{s: s, size: size}
	sector, err := w.load(0, sectorSize)
	if err != nil {
		return nil, h, err
	}
	h, err = decodeSegmentHeader(sector)
	switch {
	case errors.Is(err, ErrNewerFormat):
		return nil, h, fmt.Errorf("segment %s: %w", s.name, err)
	case err != nil:
		return nil, h, corrupt("%v", err)
	case h.bootstrap != o.BootstrapID:
		return nil, h, fmt.Errorf("%w: segment %s has bootstrap id %x, not %x", ErrForeign, s.name, h.bootstrap, o.BootstrapID)
	case h.node != o.Node:
		return nil, h, fmt.Errorf("%w: segment %s has node id %x, not %x", ErrForeign, s.name, h.node, o.Node)
	case segmentName(h.seq, h.first) != s.name:
		return nil, h, corrupt("header belongs to segment %s", segmentName(h.seq, h.first))
	case h.size%sectorSize != 0 || h.size > 2*maxSegmentSize:
		return nil, h, corrupt("impossible size %d", h.size)
	}
	s.seq = h.seq
	s.size = h.size
	s.sum = headerSum(sector)
	return w, h, nil
}

// checkSequence verifies that no segment or batch is missing before s.
func (r *replayer) checkSequence(previous, s *segment, h segmentHeader) error {
	l := r.l
	if previous == nil {
		if h.batch == 0 {
			return &CorruptError{s.name, 0, "impossible segment header"}
		}
		l.written, l.durable = h.batch-1, h.batch-1
		return nil
	}
	if s.seq != previous.seq+1 {
		return &CorruptError{s.name, 0, fmt.Sprintf("segments %d to %d before it are missing", previous.seq+1, s.seq-1)}
	}
	if h.batch != l.written+1 {
		return &CorruptError{previous.name, previous.end,
			fmt.Sprintf("batches %d to %d are missing, but segment %s was created after they were synced", l.written+1, h.batch-1, s.name)}
	}
	return nil
}

// readBatch reads the batch at s.end, which must have sequence number seq. payload
// is valid until the next read. If the status is badPayload, payload is the whole
// batch.
func readBatch(w *segmentReader, s *segment, seq uint64) (h batchHeader, payload []byte, v batchStatus, err error) {
	sector, err := w.load(s.end, sectorSize)
	if err != nil {
		return h, nil, "", err
	}
	if isZero(sector) {
		return h, nil, blank, nil
	}
	h, ok := decodeBatchHeader(sector, s.sum)
	switch {
	case !ok:
		return h, nil, badHeader, nil
	case h.seq != seq:
		return h, nil, badSeq, nil
	case h.extent() > s.size-s.end:
		return h, nil, badLength, nil
	}
	b, err := w.load(s.end, h.extent())
	if err != nil {
		return h, nil, "", err
	}
	if checksum(0, b[batchHeaderLen:]) != h.sum {
		return h, b, badPayload, nil
	}
	return h, b[batchHeaderLen : batchHeaderLen+int64(h.length)], valid, nil
}

// apply replays the records of a batch. It has the same effect on the index as
// publish.
func (r *replayer) apply(s *segment, payload []byte) error {
	x := &r.l.index
	return eachRecord(payload, func(kind byte, body []byte, off int) error {
		var a, b, c uint64
		switch kind {
		case recordHardState:
			if err := decodeUints(body, &a, &b, &c); err != nil {
				return fmt.Errorf("HardState: %w", err)
			}
			x.setHardState(hardState{a, b, c, true})
		case recordEntry:
			e, err := decodeEntry(body, false)
			if err != nil {
				return fmt.Errorf("entry: %w", err)
			}
			s.maxIndex = max(s.maxIndex, e.index)
			return x.put(e.index, entryRef{
				term: e.term, segment: uint32(s.seq), size: uint32(len(body)), proto: uint32(e.protoSize()),
				off: uint32(s.end) + batchHeaderLen + uint32(off),
			})
		case recordBase:
			if err := decodeUints(body, &a, &b, &c); err != nil {
				return fmt.Errorf("base: %w", err)
			}
			if max(a, c) > maxIndexValue {
				return fmt.Errorf("base %d, last %d: impossible index", a, c)
			}
			if len(r.l.segments) == 1 && s.end == sectorSize { // first batch of the log
				x.lo = c + 1
			}
			if c != x.last() {
				return fmt.Errorf("base record: the last entry before it should be %d, but is %d", c, x.last())
			}
			return x.compact(a, b)
		case recordReset:
			if err := decodeUints(body, &a, &b); err != nil {
				return fmt.Errorf("reset: %w", err)
			}
			if a > maxIndexValue {
				return fmt.Errorf("reset to %d: impossible index", a)
			}
			x.reset(a, b)
			for _, older := range r.l.segments[:len(r.l.segments)-1] {
				older.maxIndex = 0 // none of its entries is live, even those above the new base
			}
		default:
			return fmt.Errorf("unknown record kind %d", kind)
		}
		return nil
	})
}

// badBatch describes a position where no valid batch starts.
type badBatch struct {
	want   uint64 // sequence number of the batch that belongs there
	status batchStatus
	header batchHeader // valid unless the status is blank or badHeader
	batch  []byte      // the whole batch if the status is badPayload
}

// classifyTail classifies the data from the bad batch at w.s.end on. It returns 0 for the end of
// the log, the end of the torn tail of a write that was never synced, or a *CorruptError. doc.go
// explains the rules. last means that the log has no later segment.
func classifyTail(w *segmentReader, f badBatch, last bool) (dirtyEnd int64, err error) {
	s := w.s
	v := f.status
	corrupt := func(format string, a ...any) error {
		return &CorruptError{s.name, s.end, string(v) + fmt.Sprintf(format, a...)}
	}
	want := f.want
	torn := v == blank
	var nonzero int64
	boundary := int64(0) // where batch number seq starts; 0 if unknown
	seq := want + 1
	if v == badPayload {
		boundary = s.end + f.header.extent()
		torn = zeroSectors(f.batch) > f.header.zeros
	}
	for off := s.end; off < s.size; off += sectorSize {
		sector, err := w.load(off, sectorSize)
		if err != nil {
			return 0, err
		}
		if isZero(sector) {
			continue
		}
		nonzero = off + sectorSize
		if !last && v == blank {
			return 0, corrupt("; data follows at %d, and a later segment exists", off)
		}
		later, ok := decodeBatchHeader(sector, s.sum)
		if ok && off > s.end && later.seq > want && later.durable >= want {
			return 0, corrupt("; batch %d at %d was written after it had been synced", later.seq, off)
		}
		if off == boundary {
			// The sector is not zero, so it was written completely.
			if !ok || later.seq != seq {
				return 0, corrupt("; the data after it at %d is not batch %d", off, seq)
			}
			boundary, seq = off+later.extent(), seq+1
		}
	}
	switch {
	case nonzero == 0:
		return 0, nil
	case !last:
		return 0, corrupt("; a later segment exists")
	case !torn:
		return 0, corrupt(", and no sector of it is missing")
	}
	return nonzero, nil
}

// repairTail clears the torn tail. It also writes the newest batches again and
// syncs them, because they may never have been synced. Rewriting is necessary after
// a failed sync: the kernel may have pages that look clean but never reached the
// disk.
func (r *replayer) repairTail() error {
	s := r.l.active
	w := &segmentReader{s: s, size: s.size}
	fail := func(err error) error { return fmt.Errorf("wal: repair the tail of %s: %w", s.name, err) }
	if len(r.recent) == 0 && r.dirtyEnd == 0 {
		return nil
	}
	if len(r.recent) > 0 {
		for off := r.recent[0]; off < s.end; {
			n := min(readSpan, s.end-off)
			b, err := w.load(off, n)
			if err != nil {
				return err
			}
			if _, err := s.file.WriteAt(b, off); err != nil {
				return fail(err)
			}
			off += n
		}
	}
	if r.dirtyEnd > s.end {
		r.l.torn = &TornTail{s.name, s.end, r.dirtyEnd - s.end}
	}
	zeros := make([]byte, min(readSpan, max(0, r.dirtyEnd-s.end)))
	for off := s.end; off < r.dirtyEnd; off += int64(len(zeros)) {
		if _, err := s.file.WriteAt(zeros[:min(int64(len(zeros)), r.dirtyEnd-off)], off); err != nil {
			return fail(err)
		}
	}
	if err := s.file.Datasync(); err != nil {
		return fail(err)
	}
	return nil
}

// segmentReader reads a segment forward in large chunks.
type segmentReader struct {
	s    *segment
	size int64
	off  int64
	buf  []byte
}

// load returns n bytes at off, which must be inside the file. They are valid until
// the next load.
func (r *segmentReader) load(off, n int64) ([]byte, error) {
	if off < r.off || off+n > r.off+int64(len(r.buf)) {
		want := min(max(n, readSpan), r.size-off)
		if int64(cap(r.buf)) < want {
			r.buf = make([]byte, want)
		}
		r.buf = r.buf[:want]
		if _, err := r.s.file.ReadAt(r.buf, off); err != nil {
			r.buf = r.buf[:0]
			return nil, &readFailure{r.s.name, off, err}
		}
		r.off = off
	}
	return r.buf[off-r.off:][:n], nil
}
