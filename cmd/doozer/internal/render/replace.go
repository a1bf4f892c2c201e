package render

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// checkTarget returns an error if name can't be replaced atomically: a device, a
// pipe, or a name for an open file such as /dev/stdout. Replacing such a file would
// delete the device, or what other programs have written.
func checkTarget(name string) error {
	if info, err := os.Stat(name); name == "-" || err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", name)
	}
	for link, n := name, 0; n < 40; n++ { // more links are an error for the kernel too
		dir, err := filepath.EvalSymlinks(filepath.Dir(link))
		if err == nil && strings.HasPrefix(dir, "/proc/") {
			return fmt.Errorf("%s is an open file, not a regular file: write to a new file, and print it with cat", name)
		}
		target, err := os.Readlink(link)
		if err != nil {
			return nil
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(dir, target)
		}
		link = target
	}
	return nil
}

// sameFile reports whether a and b are names of one existing file.
func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// replace atomically replaces the contents of the named file, and reports whether
// they changed. The file keeps its owner, group and mode. A new one is private, since it
// may have a secret. If name is a symbolic link, replace changes the file that the link
// points to. It first calls check with the path of the new text.
func replace(name string, text []byte, check func(path string) error) (changed bool, err error) {
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	old, err := os.Stat(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if old != nil && old.Size() == int64(len(text)) {
		was, err := os.ReadFile(name)
		if err != nil || bytes.Equal(was, text) {
			return false, err
		}
	}
	dir, base := filepath.Split(name)
	temp := fmt.Sprintf("%s.%s.%08x", dir, base, rand.Uint32())
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil { // its text without the random name, so that the caller can recognize it
		return false, fmt.Errorf("create a file beside %s: %w", name, errors.Unwrap(err))
	}
	err = wholefile.Replace(name, f, wholefile.Options{Check: check}, func(w io.Writer) error {
		if _, err := w.Write(text); err != nil || old == nil {
			return err
		}
		return copyOwner(f, name, old, old.Mode().Perm())
	})
	return err == nil, err
}

// copyOwner gives f the owner and group of the file old, and then mode.
func copyOwner(f *os.File, name string, old fs.FileInfo, mode fs.FileMode) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	was := old.Sys().(*syscall.Stat_t)
	now := info.Sys().(*syscall.Stat_t)
	if was.Uid != now.Uid || was.Gid != now.Gid {
		if f.Chown(int(was.Uid), int(was.Gid)) != nil {
			return fmt.Errorf("%s belongs to user %d and group %d, and only root can keep that: "+
				"run render as this user or as root, or change the owner of the file", name, was.Uid, was.Gid)
		}
	}
	return f.Chmod(mode)
}
