package wal

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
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

// badSectorFile reads the sectors that the disk can't read as damaged ones.
type badSectorFile struct{ File }

func (f badSectorFile) ReadAt(p []byte, off int64) (int, error) {
	s := wholefile.Salvager{File: f.File}
	return s.ReadAt(p, off)
}
