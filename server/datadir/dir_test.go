package datadir

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestDirError(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{syscall.EACCES, fmt.Sprintf("--data-dir: mkdir /var/lib/doozer: permission denied: make the directory for user %d ", os.Getuid())},
		{syscall.EROFS, "--data-dir: mkdir /var/lib/doozer: read-only file system"},
	} {
		if got := FlagError(&fs.PathError{Op: "mkdir", Path: "/var/lib/doozer", Err: c.err}).Error(); !strings.HasPrefix(got, c.want) {
			t.Errorf("%v is reported as %q, want %q", c.err, got, c.want)
		}
	}
}

// TestMakeDir checks paths that go through a file or a dangling link.
func TestMakeDir(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(dir, "none"), filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{file, filepath.Join(file, "x"), filepath.Join(dir, "link", "x"), filepath.Join(dir, "link", "x", "y")} {
		if f, err := Lock(path); err == nil {
			_ = f.Close()
			t.Errorf("%s was made", path)
		}
	}
}

func TestLockDir(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "made", "deep")
	f, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Lock(dir); err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Fatalf("second lock: %v", err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if f, err = Lock(dir); err != nil {
		t.Fatalf("after the first lock was released: %v", err)
	}
	_ = f.Close()
}

// The directory of the log may be a mount point or a link.
func TestDropUnfoundedKeepsTheLogsDirectory(t *testing.T) {
	dir, _ := usedDir(t)
	if err := (&RunTracker{dir: dir}).RecordStart(false); err != nil {
		t.Fatal(err)
	}
	if err := DropUnfounded(dir, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	if isNew, err := IsNew(dir); !isNew || !exists(dir, LogDir) {
		t.Errorf("IsNew = %t, %v; the log's directory exists: %t", isNew, err, exists(dir, LogDir))
	}
}
