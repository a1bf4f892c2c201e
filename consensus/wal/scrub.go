package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// Scrub reads all segments from the disk, not from the kernel's cache, and checks them. It
// calls pace with the bytes of each step, so that the caller can slow it down. The log
// remains in use meanwhile. It returns a *CorruptError also for a segment that is missing
// or can't be read. Other errors are ErrClosed, and those of pace and of opening a file.
func (l *Log) Scrub(pace func(bytes int) error) error {
	l.mu.RLock()
	segments := slices.Clone(l.segments)
	l.mu.RUnlock()
	for _, s := range segments {
		err := l.scrubSegment(s, pace)
		l.mu.RLock()
		closed := errors.Is(l.err, ErrClosed)
		removed := !slices.Contains(l.segments, s)
		l.mu.RUnlock()
		switch {
		case closed:
			return ErrClosed
		case err != nil && !removed:
			return err
		}
	}
	return nil
}

// scrubSegment checks the file that has the name of s, as the next Open would find it.
func (l *Log) scrubSegment(s *segment, pace func(bytes int) error) error {
	f, err := l.o.FS.Open(filepath.Join(l.o.Dir, s.name))
	if errors.Is(err, fs.ErrNotExist) {
		return &CorruptError{s.name, 0, "the file is missing"}
	}
	if err != nil {
		return fmt.Errorf("wal: open %s: %w", s.name, err)
	}
	defer f.Close()
	end, limit, err := l.writtenPart(s, f)
	if err != nil {
		return err
	}
	if f, ok := f.(osFile); ok {
		wholefile.DropCache(f.File, 0, limit)
	}
	w := &segmentReader{s: &segment{name: s.name, file: f}, size: limit}
	for off := int64(0); off < limit; {
		n, err := checkAt(w, s, off, end)
		if err != nil {
			return &CorruptError{s.name, off, err.Error()}
		}
		if err := pace(int(n)); err != nil {
			return err
		}
		off += n
	}
	return nil
}

// writtenPart returns the end of the batches in f, the file of s, and the end of the part
// that no longer changes. It checks the size of f. Of the space that the active segment has
// not used yet, it checks only the first sector, since Open clears any data after it.
func (l *Log) writtenPart(s *segment, f File) (end, limit int64, err error) {
	size, err := f.Size()
	if err == nil && size != s.size {
		err = fmt.Errorf("file has %d bytes, but was created with %d", size, s.size)
	}
	if err != nil {
		return 0, 0, &CorruptError{s.name, min(size, s.size), err.Error()}
	}
	end, active := l.endOf(s)
	if !active || end == s.size {
		return end, s.size, nil
	}
	sector := make([]byte, sectorSize)
	if _, err := f.ReadAt(sector, end); err != nil {
		return 0, 0, &CorruptError{s.name, end, err.Error()}
	}
	if now, _ := l.endOf(s); now == end && !isZero(sector) {
		return 0, 0, &CorruptError{s.name, end, errStrayData.Error()}
	}
	return end, end, nil
}

// endOf returns the end of the batches in s, and whether s is the active segment. It waits
// for a running write.
func (l *Log) endOf(s *segment) (end int64, active bool) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	return s.end, s == l.active
}

var errStrayData = errors.New("data follows the last batch")

// checkAt checks the header, batch or unused space at off, and returns its length. The
// batches of s end at end.
func checkAt(w *segmentReader, s *segment, off, end int64) (n int64, err error) {
	sector, err := w.load(off, sectorSize)
	switch {
	case err != nil:
		return 0, err
	case off >= end && !isZero(sector):
		return 0, errStrayData
	case off == 0 && (headerSum(sector) != s.sum || checksum(0, sector[:508]) != s.sum):
		return 0, errors.New("segment header fails its checksum")
	case off == 0, off >= end:
		return sectorSize, nil
	}
	h, ok := decodeBatchHeader(sector, s.sum)
	if !ok || h.extent() > end-off {
		return 0, errors.New(string(badHeader))
	}
	b, err := w.load(off, h.extent())
	if err == nil && checksum(0, b[batchHeaderLen:]) != h.sum {
		err = errors.New(string(badPayload))
	}
	return h.extent(), err
}

// Rotate continues the log in a new file, so that all present segments can be removed, and
// with them any damage. It removes those that have only dropped entries, and leaves the
// others to Compact. It returns the last index that they may hold. Any error is final, as in
// Append.
func (l *Log) Rotate() (last uint64, err error) {
	l.rmu.Lock()
	defer l.rmu.Unlock()
	last, dead, err := l.startSegment()
	if err != nil {
		return 0, err
	}
	return last, l.removeOldest(dead)
}

// RotationBytes returns the free space that Rotate needs. It needs none if the log has already
// allocated its next segment.
func (l *Log) RotationBytes() int64 {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	if l.next != nil {
		p := <-l.next
		l.next <- p
		if p.err == nil {
			return 0
		}
	}
	return l.o.SegmentSize
}

// startSegment does the writes of Rotate. It also returns the number of segments without a
// live entry. The caller holds rmu.
func (l *Log) startSegment() (last uint64, dead int, err error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	if err := l.failure(); err != nil {
		return 0, 0, err
	}
	_ = l.dropPrepared() // the file may be damaged too, and has no data
	err = l.rotate(l.index.last()+1, 0)
	if err == nil {
		err = l.write(batch{hs: l.index.hs}, true)
	}
	if err != nil {
		return 0, 0, l.fail(err)
	}
	last = l.index.last()
	for _, s := range l.segments {
		last = max(last, s.maxIndex) // an overwritten entry keeps its segment too
	}
	return last, l.deadSegments(), nil
}
