// Package wholefile replaces files atomically: after a crash, the old or the new
// version is complete. It also reads small files, and paces large ones.
package wholefile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// Write replaces the file at path with data and syncs it. temp is the name of the
// temporary file. It must be in the same directory, and no other process may use
// it. Only the owner can read the file.
func Write(path, temp string, data []byte) error {
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return Replace(path, f, Options{}, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Options configures Replace.
type Options struct {
	// Check, if not nil, is called with the name of the complete temporary file. If it
	// fails, the file is not replaced.
	Check func(temp string) error
	// KeepOpen leaves it to the caller to close the temporary file, so that a lock on it
	// lasts until it has been renamed or removed.
	KeepOpen bool
}

// Replace replaces the file at path with what write writes to temp, an empty file in the
// same directory. It syncs and closes temp, renames it to path, and syncs the directory.
// If it fails before the rename, it removes temp, and path is unchanged.
func Replace(path string, temp *os.File, o Options, write func(io.Writer) error) error {
	err := write(temp)
	if err == nil {
		err = temp.Sync()
	}
	if !o.KeepOpen {
		err = errors.Join(err, temp.Close())
	}
	if err == nil && o.Check != nil {
		err = o.Check(temp.Name())
	}
	if err == nil {
		err = os.Rename(temp.Name(), path)
	}
	if err != nil {
		_ = os.Remove(temp.Name()) // the first error matters more
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// NoRoom reports whether err means that the disk or the user's quota is full.
func NoRoom(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// SyncDir syncs a directory, which makes the names in it durable. On Windows, which
// can't sync a directory, it does nothing.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// MkdirAll creates a directory and its parents, and syncs each parent. If a power
// cut removed one of these names, everything below it would be lost.
func MkdirAll(dir string) error {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		return &fs.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(dir)
	if err := MkdirAll(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return SyncDir(parent)
}

// maxRead limits Read. Keys, rules and templates are far smaller, so a larger file was
// named by mistake, and could exhaust the memory.
const maxRead = 8 << 20

// ErrTooLarge means that a file exceeds the limit of Read.
var ErrTooLarge = fmt.Errorf("it has more than %d MiB: check that this is the right file", maxRead>>20)

// Read is like os.ReadFile, but refuses a file that is huge or endless.
func Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxRead+1))
	if len(data) > maxRead {
		return nil, &fs.PathError{Op: "read", Path: path, Err: ErrTooLarge}
	}
	return data, err
}
