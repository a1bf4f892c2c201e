package checkpoint

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"
)

// redirect sends this process's writes to the file at path to a device instead,
// until restore is called. /dev/full has no space; /dev/null discards writes and
// can't be synced. Existing memory maps of the file do not change.
func redirect(t *testing.T, path, device string) (restore func()) {
	t.Helper()
	to, err := os.OpenFile(device, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	saved := map[int]int{}
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Skipf("needs /proc: %v", err)
	}
	// Find all descriptors before duplicating any: a duplicate may get the number
	// of a listed descriptor that is closed by now, such as the one for the
	// directory itself.
	var files []int
	for _, e := range fds {
		if name, _ := os.Readlink("/proc/self/fd/" + e.Name()); name == path {
			fd, err := strconv.Atoi(e.Name())
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, fd)
		}
	}
	for _, fd := range files {
		if saved[fd], err = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0); err == nil {
			err = unix.Dup3(int(to.Fd()), fd, unix.O_CLOEXEC)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(saved) == 0 {
		t.Fatalf("%s is not open", path)
	}
	return func() {
		for fd, old := range saved {
			if err := errors.Join(unix.Dup3(old, fd, unix.O_CLOEXEC), unix.Close(old)); err != nil {
				t.Error(err)
			}
		}
		clear(saved)
	}
}

// readSeparately lets db check its file through a new descriptor, so that a fault of bbolt's
// descriptor affects only bbolt.
func readSeparately(t *testing.T, db *DB) {
	t.Helper()
	f, err := os.Open(db.path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	db.cur.file = f
}

// commitRedirected commits index 11 while writes to the database go to a device.
func commitRedirected(t *testing.T, db *DB, device string) error {
	t.Helper()
	restore := func() {}
	err := db.Commit(Meta{Index: 11}, func(put func(k, v []byte) error, del func(k []byte) error) error {
		restore = redirect(t, db.path, device) // bbolt has already checked the file
		readSeparately(t, db)
		return numbered(100, "new").all(put, del)
	})
	restore()
	return err
}

// A full disk fails a commit. The next one succeeds when there is space.
func TestDiskIsFull(t *testing.T) {
	path := stateAt10(t, numbered(100, "old"))
	db := open(t, path)
	err := commitRedirected(t, db, "/dev/full")
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v", err)
	}
	check(t, db, 10, numbered(100, "old"))
	commit(t, db, 12, numbered(100, "newer"))
	check(t, open(t, copyDir(t, path)), 12, numbered(100, "newer"))
}

// After a failed sync, neither a commit nor an installation is tried again, even if
// the disk works. The file still has the last successful commit.
func TestFailedSyncIsFinal(t *testing.T) {
	path := stateAt10(t, numbered(100, "old"))
	db := open(t, path)
	other := open(t, tempPath(t))
	commit(t, other, 30, numbered(5, "snapshot"))
	stage, err := db.ImportFrom(bytes.NewReader(export(t, other)))
	if err != nil {
		t.Fatal(err)
	}
	err = commitRedirected(t, db, "/dev/null")
	if !errors.Is(err, syscall.EINVAL) {
		t.Fatalf("got %v", err)
	}
	for what, again := range map[string]error{
		"commit":  db.Commit(Meta{Index: 11}, numbered(100, "new").all),
		"install": db.Install(stage),
	} {
		if !errors.Is(again, syscall.EINVAL) || !strings.Contains(again.Error(), "earlier failure") {
			t.Errorf("%s after the failure: %v", what, again)
		}
	}
	if err := stage.Abort(); err != nil {
		t.Error(err)
	}
	check(t, open(t, copyDir(t, path)), 10, numbered(100, "old"))
}

// Open, Stage and Install return an error if a file name that they need can't be
// used.
func TestNamesThatCannotBe(t *testing.T) {
	mkdir := func(path string) {
		if err := os.MkdirAll(filepath.Join(path, "in the way"), 0o700); err != nil {
			t.Error(err)
		}
	}
	t.Run("no directory", func(t *testing.T) {
		if _, err := Open(filepath.Join(t.TempDir(), "none", "db"), Options{}); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("got %v", err)
		}
		if err := wholefile.SyncDir(filepath.Join(t.TempDir(), "none")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("sync: %v", err)
		}
	})
	t.Run("an old file that can't be removed", func(t *testing.T) {
		path := tempPath(t)
		mkdir(path + ".staged")
		if _, err := Open(path, Options{}); !errors.Is(err, syscall.ENOTEMPTY) {
			t.Errorf("open: %v", err)
		}
		path = tempPath(t)
		db := open(t, path)
		mkdir(path + ".staged")
		if _, err := db.Stage(Meta{Index: 1}); !errors.Is(err, syscall.ENOTEMPTY) {
			t.Errorf("stage: %v", err)
		}
	})
	t.Run("a symbolic link to itself", func(t *testing.T) {
		path := tempPath(t)
		if err := os.Symlink(path, path); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path, Options{}); !errors.Is(err, syscall.ELOOP) {
			t.Errorf("got %v", err)
		}
	})
	t.Run("created, not renamed", func(t *testing.T) {
		path := tempPath(t)
		_, err := Open(path, Options{step: func(name string) {
			if name == "created" {
				mkdir(path)
			}
		}})
		if !errors.Is(err, syscall.EISDIR) && !errors.Is(err, fs.ErrExist) && !errors.Is(err, syscall.ENOTEMPTY) {
			t.Errorf("got %v", err)
		}
	})
	t.Run("the directory is gone", func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "d")
		mkdir(dir)
		path := filepath.Join(dir, "db")
		db := open(t, path)
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		if _, err := db.Stage(Meta{Index: 1}); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("stage: %v", err)
		}
		if db.Size() != 0 {
			t.Errorf("size %d", db.Size())
		}
		if err := db.Load(func(_, _ []byte) error { return nil }); err != nil {
			t.Errorf("load of an open file: %v", err)
		}
		if _, err := readMeta(db.cur.b, path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("meta: %v", err)
		}
	})
}

// openStaged returns a database at index 10 and a committed stage with index 20.
func openStaged(t *testing.T, o Options) (path string, db *DB, s *Stage) {
	t.Helper()
	path = stateAt10(t, numbered(10, "old"))
	db = openWith(t, path, o)
	s, err := db.Stage(Meta{Index: 20})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Put([]byte("k"), []byte("new")), s.Commit()); err != nil {
		t.Fatal(err)
	}
	return path, db, s
}

// A failed rename changes nothing. Install can be repeated when the cause is
// removed.
func TestInstallWhoseRenameFails(t *testing.T) {
	path, db, s := openStaged(t, Options{})
	aside := path + ".aside"
	if err := errors.Join(os.Rename(path, aside), os.MkdirAll(path+"/x", 0o700)); err != nil {
		t.Fatal(err)
	}
	if err := db.Install(s); err == nil {
		t.Fatal("installed in the place of a directory")
	}
	check(t, db, 10, numbered(10, "old"))
	if err := errors.Join(os.RemoveAll(path), os.Rename(aside, path)); err != nil {
		t.Fatal(err)
	}
	commit(t, db, 11, numbered(10, "older"))
	if err := db.Install(s); err != nil {
		t.Fatal(err)
	}
	check(t, db, 20, contents{"k": "new"})
}

// If a rename may not be durable, the error is final.
func TestInstallWhoseSyncFails(t *testing.T) {
	var dir string
	path, db, s := openStaged(t, Options{step: func(name string) {
		if name == "renamed" {
			if err := os.Rename(dir, dir+".away"); err != nil {
				t.Error(err)
			}
		}
	}})
	dir = filepath.Dir(path)
	t.Cleanup(func() { _ = os.RemoveAll(dir + ".away") })
	if err := db.Install(s); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("got %v", err)
	}
	if err := os.Rename(dir+".away", dir); err != nil {
		t.Fatal(err)
	}
	check(t, db, 20, contents{"k": "new"})
	if err := db.Commit(Meta{Index: 21}, numbered(1, "x").all); err == nil {
		t.Error("a commit succeeded after the error")
	}
}

// A write error in the file of a stage does not change the current state.
func TestStageWhoseDiskFails(t *testing.T) {
	path := stateAt10(t, numbered(10, "old"))
	whole := func() {}
	db := openWith(t, path, Options{step: func(name string) {
		if name == "whole" {
			whole()
		}
	}})
	begin := func() *Stage {
		s, err := db.Stage(Meta{Index: 20})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := begin()
	if _, err := db.ImportFrom(bytes.NewReader(export(t, db))); !errors.Is(err, ErrStaging) {
		t.Errorf("a second stage: %v", err)
	}
	restore := func() {}
	whole = func() { restore = redirect(t, path+".staged", "/dev/null") }
	if err := s.Commit(); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("sync: %v", err)
	}
	restore()
	whole = func() {}
	if err := db.Install(s); err == nil {
		t.Error("installed without a sync")
	}
	if err := s.Abort(); err != nil {
		t.Error(err)
	}
	s = begin()
	if err := s.Put(make([]byte, maxKey+1), nil); !errors.Is(err, berrors.ErrKeyTooLarge) {
		t.Errorf("put: %v", err)
	}
	if err := s.Abort(); err != nil {
		t.Error(err)
	}
	s = begin()
	if err := s.b.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Put([]byte("k"), nil); !errors.Is(err, berrors.ErrDatabaseNotOpen) {
		t.Errorf("put into a closed file: %v", err)
	}
	s.committed = true
	if err := s.Load(func(_, _ []byte) error { return nil }); !errors.Is(err, berrors.ErrDatabaseNotOpen) {
		t.Errorf("load of a closed file: %v", err)
	}
	if err := s.Abort(); err != nil {
		t.Error(err)
	}
	s = begin()
	restore = redirect(t, path+".staged", "/dev/full")
	err := errors.Join(s.Put([]byte("k"), nil), s.Commit())
	restore()
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("flush: %v", err)
	}
	if err := s.Abort(); err != nil {
		t.Error(err)
	}
	s = begin()
	restore = redirect(t, path+".staged", "/dev/full")
	err = s.Commit() // without records, it writes only the meta
	restore()
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("meta: %v", err)
	}
	if err := s.Abort(); err != nil {
		t.Error(err)
	}
	check(t, db, 10, numbered(10, "old"))
}

// Damage to an open database is reported by the next read.
func TestDamageUnderAnOpenDatabase(t *testing.T) {
	members := binary.BigEndian.AppendUint32(nil, fileFormat)
	members = append(append(members, make([]byte, 16)...), 0xff, 0xff) // invalid protobuf
	members = binary.BigEndian.AppendUint32(members, crc32.Checksum(members, castagnoli))
	for name, spoil := range map[string]func(tx *bbolt.Tx) error{
		"meta too short":     func(tx *bbolt.Tx) error { return tx.Bucket([]byte(metaBucket)).Put([]byte(metaKey), []byte("x")) },
		"unreadable members": func(tx *bbolt.Tx) error { return tx.Bucket([]byte(metaBucket)).Put([]byte(metaKey), members) },
		"no meta":            func(tx *bbolt.Tx) error { return tx.DeleteBucket([]byte(metaBucket)) },
		"no records":         func(tx *bbolt.Tx) error { return tx.DeleteBucket([]byte(recordsBucket)) },
	} {
		t.Run(name, func(t *testing.T) {
			path := stateAt10(t, numbered(10, "old"))
			db := open(t, path)
			editDB(t, db, spoil)
			var corrupt *CorruptError
			if _, err := db.Export(); !errors.As(err, &corrupt) {
				t.Errorf("export: %v", err)
			}
			if err := db.Load(func(_, _ []byte) error { return nil }); name == "no records" && !errors.As(err, &corrupt) {
				t.Errorf("load: %v", err)
			}
			if _, err := readMeta(db.cur.b, path); !errors.As(err, &corrupt) {
				t.Errorf("meta: %v", err)
			}
		})
	}
}

// If pages are damaged while an export reads them, the export fails. The same
// applies to a value whose length exceeds the file.
func TestDamageUnderAnExport(t *testing.T) {
	for name, spoil := range map[string]func(page []byte){
		"a page number": func(p []byte) {
			if p[8] == 1 { // a branch: flags; elements follow the header: pos, ksize, page
				for i := 16 + 8; i < 16+16*int(binary.LittleEndian.Uint16(p[10:])); i += 16 {
					binary.LittleEndian.PutUint64(p[i:], 1<<30)
				}
			}
		},
		"a length": func(p []byte) {
			if p[8] == 2 { // a leaf: flags; elements of 16 bytes follow the header: flags, pos, ksize, vsize
				binary.LittleEndian.PutUint32(p[16+12:], 64<<20)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := stateAt10(t, numbered(5000, strings.Repeat("v", 100)))
			db := open(t, path)
			e, err := db.Export()
			if err != nil {
				t.Fatal(err)
			}
			defer e.Close()
			f, err := os.OpenFile(path, os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			page := make([]byte, os.Getpagesize())
			for off := int64(2 * len(page)); ; off += int64(len(page)) {
				if _, err := f.ReadAt(page, off); err != nil {
					break
				}
				spoil(page)
				if _, err := f.WriteAt(page, off); err != nil {
					t.Fatal(err)
				}
			}
			var corrupt *CorruptError
			for range 2 {
				if _, err := io.Copy(io.Discard, struct{ io.Reader }{e}); !errors.As(err, &corrupt) {
					t.Errorf("got %v", err)
				}
			}
		})
	}
}

// Errors of readers and writers are returned, and so are those of closed files.
func TestOthersFail(t *testing.T) {
	path := stateAt10(t, numbered(5, "old"))
	db := open(t, path)
	broken := errors.New("broken")
	if err := db.Load(func(_, _ []byte) error { return broken }); !errors.Is(err, broken) {
		t.Errorf("load: %v", err)
	}
	e, err := db.Export()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.WriteTo(failingWriter{broken}); !errors.Is(err, broken) {
		t.Errorf("export: %v", err)
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
	if _, err := e.WriteTo(io.Discard); !errors.Is(err, ErrClosed) {
		t.Errorf("a closed export: %v", err)
	}
	stream := export(t, db)
	d, err := NewReader(io.MultiReader(bytes.NewReader(stream), iotest.ErrReader(broken)))
	for err == nil {
		_, _, err = d.Next()
	}
	if !errors.Is(err, broken) {
		t.Errorf("an error instead of the end: %v", err)
	}
	readSeparately(t, db)
	if err := db.cur.b.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Export(); !errors.Is(err, berrors.ErrDatabaseNotOpen) {
		t.Errorf("export of a closed file: %v", err)
	}
	if err := db.Load(func(_, _ []byte) error { return nil }); !errors.Is(err, berrors.ErrDatabaseNotOpen) {
		t.Errorf("load of a closed file: %v", err)
	}
}

type failingWriter struct{ err error }

func (w failingWriter) Write([]byte) (int, error) { return 0, w.err }
