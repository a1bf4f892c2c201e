package wal

import (
	"bytes"
	"errors"
	"fmt"
	"syscall"
)

// readFailure is the error of a read from a segment.
type readFailure struct {
	segment string
	offset  int64
	err     error
}

func (e *readFailure) Error() string {
	return fmt.Sprintf("wal: read %s at %d: %v", e.segment, e.offset, e.err)
}

func (e *readFailure) Unwrap() error { return e.err }

// damageIn returns the damage that err reports, or nil. A sector that the disk can't read
// is damage too.
func damageIn(err error) *CorruptError {
	if e, ok := errors.AsType[*readFailure](err); ok && errors.Is(e, syscall.EIO) {
		return &CorruptError{e.segment, e.offset, "a sector from here on can't be read"}
	}
	damage, _ := errors.AsType[*CorruptError](err)
	return damage
}

// badSectorFile reads the sectors that the disk can't read as 0xff bytes. Unlike zeros,
// these can't be taken for the end of the log.
type badSectorFile struct{ File }

// ReadAt reads whole sectors.
func (f badSectorFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if !errors.Is(err, syscall.EIO) {
		return n, err
	}
	for n = 0; n < len(p); n += sectorSize {
		sector := p[n : n+sectorSize]
		_, err := f.File.ReadAt(sector, off+int64(n))
		if errors.Is(err, syscall.EIO) {
			copy(sector, bytes.Repeat([]byte{0xff}, sectorSize))
		} else if err != nil {
			return n, err
		}
	}
	return n, nil
}
