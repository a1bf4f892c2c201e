package wal

import (
	"os"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// FS is the file system that stores the log. Names are full paths. Package faultfs
// has an implementation in memory that simulates power cuts.
type FS interface {
	// MkdirAll creates dir and its parents, and makes them durable.
	MkdirAll(dir string) error
	// Create creates a file, or truncates an existing one.
	Create(name string) (File, error)
	// Open opens a file for reading and writing.
	Open(name string) (File, error)
	Remove(name string) error
	// Rename replaces newname atomically.
	Rename(oldname, newname string) error
	// ReadDir lists the names in dir, in no particular order.
	ReadDir(dir string) ([]string, error)
	// SyncDir makes creations, removals and renames in dir durable.
	SyncDir(dir string) error
}

// File is an open file. ReadAt may run concurrently with all other calls and
// returns fs.ErrClosed after Close.
type File interface {
	ReadAt(p []byte, off int64) (int, error)
	WriteAt(p []byte, off int64) (int, error)
	// Allocate extends an empty file to size bytes of zeros and reserves their disk
	// space, so that later writes inside it cannot run out of space.
	Allocate(size int64) error
	// Datasync makes the content durable.
	Datasync() error
	// Sync makes the content and the metadata changed by Allocate durable.
	Sync() error
	Size() (int64, error)
	Close() error
}

// osFS is the operating system's file system.
type osFS struct{}

func (osFS) MkdirAll(dir string) error { return wholefile.MkdirAll(dir) }

func (osFS) Create(name string) (File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (osFS) Open(name string) (File, error) {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (osFS) Remove(name string) error             { return os.Remove(name) }
func (osFS) Rename(oldname, newname string) error { return os.Rename(oldname, newname) }

func (osFS) ReadDir(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, nil
}

func (osFS) SyncDir(dir string) error { return wholefile.SyncDir(dir) }

// osFile is an open file. Allocate and Datasync differ between platforms.
type osFile struct{ *os.File }

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// writeZeros extends an empty file, for platforms that can't reserve space
// otherwise.
func (f osFile) writeZeros(size int64) error {
	zeros := make([]byte, min(size, readSpan))
	for off := int64(0); off < size; off += int64(len(zeros)) {
		n := min(int64(len(zeros)), size-off)
		if _, err := f.WriteAt(zeros[:n], off); err != nil {
			return err
		}
	}
	return nil
}
