package wal

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
)

const (
	segmentSuffix = ".wal"
	nextName      = "next.tmp" // the next segment, while it is prepared
	oversizeName  = "big.tmp"  // a segment for a batch that does not fit into a normal segment
)

// segment is one file of the log.
type segment struct {
	name     string // without its directory
	file     File
	seq      uint64
	size     int64
	sum      uint32 // CRC of its header, which seeds the CRCs of its batch headers
	end      int64  // offset of the next batch; protected by Log.wmu, final once the segment is not active
	zeroedTo int64  // end of the zeros that zeroAhead wrote; protected by Log.wmu
	maxIndex uint64 // highest index ever written to it; protected by Log.wmu
}

func segmentName(seq, first uint64) string {
	return fmt.Sprintf("%016x-%016x%s", seq, first, segmentSuffix)
}

// parseSegmentName parses a name made by segmentName.
func parseSegmentName(name string) (seq, first uint64, ok bool) {
	if _, err := fmt.Sscanf(name, "%016x-%016x.wal", &seq, &first); err != nil {
		return 0, 0, false
	}
	return seq, first, segmentName(seq, first) == name
}

func isSegment(name string) bool { return strings.HasSuffix(name, segmentSuffix) }

// preparedFile is a file of zeros, durable under a temporary name.
type preparedFile struct {
	name string
	file File
	err  error
}

// prepare creates a file of zeros and makes it durable. After an error, it removes
// the file.
func prepare(fs FS, dir, name string, size int64) preparedFile {
	path := filepath.Join(dir, name)
	f, err := fs.Create(path)
	if err != nil {
		return preparedFile{err: fmt.Errorf("wal: create %s: %w", name, err)}
	}
	if err = f.Allocate(size); err != nil {
		err = fmt.Errorf("wal: allocate %d bytes for %s: %w", size, name, err)
	} else if err = f.Sync(); err != nil {
		err = fmt.Errorf("wal: sync %s: %w", name, err)
	} else if err = fs.SyncDir(dir); err != nil {
		err = fmt.Errorf("wal: sync the directory of %s: %w", name, err)
	}
	if err != nil {
		f.Close()
		_ = fs.Remove(path) // best effort: Open removes leftovers
		return preparedFile{err: err}
	}
	return preparedFile{name: name, file: f}
}

// prepareNext starts the goroutine that prepares the next segment. The goroutine
// stops after a few file operations; nextFile and Close wait for it. The caller
// holds wmu.
func (l *Log) prepareNext() {
	if l.o.Foreground {
		return
	}
	ch := make(chan preparedFile, 1)
	l.next = ch
	go func() { ch <- prepare(l.o.FS, l.o.Dir, nextName, l.o.SegmentSize) }()
}

// nextFile returns a prepared file of at least size bytes, and its size. If the
// background preparation failed because the disk was full, nextFile tries again,
// since there may be space now. The caller holds wmu.
func (l *Log) nextFile(size int64) (preparedFile, int64) {
	if size > l.o.SegmentSize {
		return prepare(l.o.FS, l.o.Dir, oversizeName, size), size
	}
	if l.next != nil {
		p := <-l.next // prepare needs no lock, so this cannot deadlock
		l.next = nil
		if p.err == nil || !errors.Is(p.err, syscall.ENOSPC) {
			return p, l.o.SegmentSize
		}
	}
	return prepare(l.o.FS, l.o.Dir, nextName, l.o.SegmentSize), l.o.SegmentSize
}

// rotate creates a new active segment with space for a batch of need bytes. first
// is the index of the batch's first entry. rotate first makes all earlier batches
// durable. The segment gets its final name when its header is durable, so a *.wal
// file without a valid header is damage. The caller holds wmu.
func (l *Log) rotate(first uint64, need int64) error {
	if err := l.sync(); err != nil {
		return err
	}
	p, size := l.nextFile(roundUp(sectorSize + need))
	if p.err != nil {
		return p.err
	}
	h := segmentHeader{
		bootstrap: l.o.BootstrapID, node: l.o.Node, size: size, salt: l.o.newSalt(),
		seq: 1, first: first, batch: l.written + 1,
	}
	if l.active != nil {
		h.seq = l.active.seq + 1
	}
	sector := h.encode()
	name := segmentName(h.seq, first)
	if err := install(l.o.FS, l.o.Dir, p, name, sector); err != nil {
		p.file.Close()
		return fmt.Errorf("wal: create segment %s: %w", name, err)
	}
	l.mu.Lock()
	l.active = &segment{name: name, file: p.file, seq: h.seq, size: size, sum: headerSum(sector), end: sectorSize}
	l.segments = append(l.segments, l.active)
	l.mu.Unlock()
	l.size.Add(sectorSize)
	if l.o.OnSegment != nil {
		if err := l.o.OnSegment(h.seq); err != nil {
			return err
		}
	}
	if l.next == nil { // only now, since it may fill the disk for a moment
		l.prepareNext()
	}
	return nil
}

// newSalt returns the salt of a new segment, which is never 0.
func (o *Options) newSalt() uint64 {
	var b [8]byte
	if !o.Foreground { // a simulation must be repeatable
		_, _ = rand.Read(b[:]) // never fails
	}
	return binary.LittleEndian.Uint64(b[:]) | 1
}

// install writes the start of a prepared file, and durably gives it its final name.
func install(fs FS, dir string, p preparedFile, name string, start []byte) error {
	if _, err := p.file.WriteAt(start, 0); err != nil {
		return err
	}
	if err := p.file.Datasync(); err != nil {
		return err
	}
	if err := fs.Rename(filepath.Join(dir, p.name), filepath.Join(dir, name)); err != nil {
		return err
	}
	return fs.SyncDir(dir)
}
