package checkpoint

import (
	"errors"
	"fmt"
	"io/fs"
	"runtime/debug"

	"github.com/doozer-store/doozer/internal/format/records"
	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// ErrInUse means that another process has the database open.
var ErrInUse = errors.New("checkpoint: in use by another process")

// ErrNewerFormat means that a newer version of doozer wrote the file or stream.
var ErrNewerFormat = errors.New("checkpoint: written by a newer version")

// ErrClosed means that the DB, Export or Stage is closed.
var ErrClosed = errors.New("checkpoint: closed")

// ErrStaging means that another Stage is being built. Only one is allowed.
var ErrStaging = errors.New("checkpoint: a stage is already being built")

// ErrBadStream means that an exported stream is damaged, truncated or out of order.
var ErrBadStream = records.ErrBadStream

// CorruptError reports that a database file is damaged.
type CorruptError struct {
	Path   string
	Reason string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("checkpoint: %s is damaged: %s", e.Path, e.Reason)
}

// catchDamage runs fn, which reads pages of the file at path, and returns a CorruptError
// if bbolt fails on invalid pages. On such pages, bbolt panics, or accesses memory
// beyond the end of the file, which is a fault. So is a sector that the disk can't read.
func catchDamage(path string, fn func() error) (err error) {
	old := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(old)
	defer func() {
		switch r := recover().(type) {
		case nil:
		case interface{ Addr() uintptr }: // a fault
			err = &CorruptError{Path: path, Reason: "a page is missing, or the disk can't read it"}
		default:
			err = &CorruptError{Path: path, Reason: fmt.Sprint(r)}
		}
	}()
	return fn()
}

// diskFull reports whether a bbolt commit failed because a write found no space.
// The file is then unchanged and the commit can be retried. A failed fdatasync
// never counts as a full disk, whatever its reason; bbolt returns it as a plain
// errno.
func diskFull(err error) bool {
	p, ok := errors.AsType[*fs.PathError](err)
	return ok && p.Op == "write" && wholefile.NoRoom(p.Err)
}
