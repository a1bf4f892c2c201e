package checkpoint

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// lowLimits makes a commit of 100 records a large one.
var lowLimits = Options{smallOps: 30, partOps: 20}

// A crash is simulated at each step of a large commit, and of its completion by
// Open. Before the commit point Open must find the old state, and afterwards the
// new one.
func TestCrashAtEveryStepOfALargeCommit(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	old, want := numbered(100, "old"), numbered(150, "new")
	path := tempPath(t)
	var images, names []string
	o := lowLimits
	o.step = func(name string) {
		images = append(images, copyDir(t, path))
		names = append(names, name)
	}
	db := openWith(t, path, lowLimits)
	commit(t, db, 10, old)
	db.o.step = o.step
	commit(t, db, 20, want)
	check(t, db, 20, want)
	steps := strings.Join(names, ", ")
	if steps != "redo, redo written, redo synced, redo renamed, part, part, part, part, part, part, part, part, redo removed" {
		t.Errorf("steps: %s", steps)
	}
	after := false // after the commit point
	for i, image := range images {
		after = after || names[i] == "redo renamed"
		index := uint64(10)
		state := old
		if after {
			index, state = 20, want
		}
		// A second crash happens while Open completes the commit.
		var again []string
		got, err := Open(image, Options{partOps: 20, step: func(string) { again = append(again, copyDir(t, image)) }})
		if err != nil {
			t.Fatalf("%s: %v", names[i], err)
		}
		check(t, got, index, state)
		if names[i] == "redo renamed" && len(again) != 9 {
			t.Errorf("completion took %d steps", len(again))
		}
		commit(t, got, 21, contents{"goes": "on"})
		if err := got.Close(); err != nil {
			t.Fatal(err)
		}
		for _, image := range append(again, image) {
			twice := open(t, image)
			if image != images[i] {
				check(t, twice, index, state)
			}
			if left, _ := filepath.Glob(image + ".redo*"); len(left) > 0 {
				t.Errorf("%s: remaining files: %v", names[i], left)
			}
		}
	}
}

// interruptedCommit returns a copy of a database at index 10 that was made during a
// large commit to index 20. The redo file is complete, and the given number of
// parts is applied.
func interruptedCommit(t *testing.T, parts int) (image string) {
	t.Helper()
	path := tempPath(t)
	o := lowLimits
	o.step = func(name string) {
		switch {
		case image != "":
		case name == "redo renamed" && parts == 0:
			image = copyDir(t, path)
		case name == "part":
			parts--
			if parts == 0 {
				image = copyDir(t, path)
			}
		}
	}
	db := openWith(t, path, o)
	commit(t, db, 10, numbered(5, "old"))
	commit(t, db, 20, numbered(150, "new"))
	if image == "" {
		t.Fatal("the commit has fewer parts")
	}
	return image
}

// Open reports a redo file that is damaged anywhere, and does not apply it.
func TestDamagedRedo(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	for _, parts := range []int{0, 2} {
		image := interruptedCommit(t, parts)
		whole, err := os.ReadFile(image + ".redo")
		if err != nil {
			t.Fatal(err)
		}
		state, err := os.ReadFile(image)
		if err != nil {
			t.Fatal(err)
		}
		wantError := func(what string, redo []byte) {
			t.Helper()
			if err := errors.Join(os.WriteFile(image+".redo", redo, 0o600), os.WriteFile(image, state, 0o600)); err != nil {
				t.Fatal(err)
			}
			var corrupt *CorruptError
			db, err := Open(image, Options{})
			if err == nil {
				t.Errorf("%s: opened at index %d", what, db.Meta().Index)
				_ = db.Close()
			} else if !errors.As(err, &corrupt) && !errors.Is(err, ErrNewerFormat) {
				t.Errorf("%s: %v", what, err)
			}
		}
		for i := 0; i < len(whole); i += 1 + i/16 {
			bad := append([]byte(nil), whole...)
			bad[i] ^= 0x81
			wantError("changed", bad)
			wantError("cut", whole[:i])
		}
		for name, block := range map[string]string{
			"no operation": "o1234567", "a key too long": "o\x00\x00\x00\x09\x00\x00\x00\x00key", "an empty key": "o\x00\x00\x00\x00\x00\x00\x00\x00",
			"no kind": "x", "an end too early": "e\x00\x00\x00\x00\x00\x00\x00\x07",
		} {
			head := len(whole[:8]) + int(whole[3])
			wantError(name, appendBlock(append([]byte(nil), whole[:head]...), block))
		}
		wantError("no header", appendBlock(nil, "o"))
		wantError("a short header", appendBlock(nil, "hDOOZERRD"))
		wantError("a header without meta", appendBlock(nil, "hDOOZERRD12345678123456781234567812345678"))
		wantError("a header whose meta has no checksum", appendBlock(nil, "hDOOZERRD12345678\x00\x00\x00\x0112345678123456781234"))
		wantError("a newer format", appendBlock(nil, "hDOOZERRD\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x09"+strings.Repeat("x", 30)))
		m := Meta{Index: 21}
		wantError("a later transaction", appendBlock(nil, "hDOOZERRD\x00\x00\x00\x00\x00\x00\x10\x00"+string(m.encode())))
		if err := errors.Join(os.WriteFile(image+".redo", whole, 0o600), spoilMeta(image)); err != nil {
			t.Fatal(err)
		}
		var corrupt *CorruptError
		if _, err := Open(image, Options{}); !errors.As(err, &corrupt) {
			t.Errorf("a database without meta: %v", err)
		}
		if err := os.WriteFile(image, state, 0o600); err != nil {
			t.Fatal(err)
		}
		check(t, open(t, image), 20, numbered(150, "new"))
	}
}

func spoilMeta(path string) error {
	b, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		return err
	}
	return errors.Join(b.Update(func(tx *bbolt.Tx) error { return tx.DeleteBucket([]byte(metaBucket)) }), b.Close())
}

func appendBlock(b []byte, body string) []byte {
	w := redoWriter{buf: append(make([]byte, 8), body...)}
	w.seal()
	return append(b, w.buf...)
}

// A partial commit without its redo file is damage.
func TestMissingRedo(t *testing.T) {
	image := interruptedCommit(t, 1)
	if err := os.Remove(image + ".redo"); err != nil {
		t.Fatal(err)
	}
	var corrupt *CorruptError
	if _, err := Open(image, Options{}); !errors.As(err, &corrupt) || !strings.Contains(err.Error(), ".redo") {
		t.Errorf("got %v", err)
	}
}

// The test creates directories with the names of the redo files. If a commit can't
// create its redo file, nothing changes. If it can't rename the file, the error is
// final.
func TestRedoNamesThatCannotBe(t *testing.T) {
	inTheWay := func(path string) error { return os.MkdirAll(filepath.Join(path, "x"), 0o700) }
	path := tempPath(t)
	db := openWith(t, path, lowLimits)
	commit(t, db, 10, numbered(10, "old"))
	large := numbered(100, "new")
	if err := inTheWay(path + ".redo.new"); err != nil {
		t.Fatal(err)
	}
	if err := db.Commit(Meta{Index: 11}, large.all); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("no new file: %v", err)
	}
	if _, err := Open(copyDir(t, path), Options{}); !errors.Is(err, syscall.ENOTEMPTY) {
		t.Errorf("open: %v", err)
	}
	if err := os.RemoveAll(path + ".redo.new"); err != nil {
		t.Fatal(err)
	}
	commit(t, db, 12, large)
	check(t, db, 12, large)
	if err := inTheWay(path + ".redo"); err != nil {
		t.Fatal(err)
	}
	if err := db.Commit(Meta{Index: 13}, numbered(100, "newer").all); err == nil || db.Commit(Meta{Index: 13}, numbered(1, "x").all) == nil {
		t.Error("a failed rename must be final")
	}
	if _, err := Open(copyDir(t, path), Options{}); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("open: %v", err)
	}
	check(t, open(t, copyWithoutRedo(t, path)), 12, large)
}

// A disk that is full before the commit point leaves the old state, and later
// commits succeed.
func TestRedoOnAFullDisk(t *testing.T) {
	for _, step := range []string{"redo", "redo last"} {
		path := tempPath(t)
		db := openWith(t, path, lowLimits)
		commit(t, db, 10, numbered(10, "old"))
		restore := func() {}
		db.o.step = func(name string) {
			if name == "redo" && step == name {
				restore = redirect(t, path+".redo.new", "/dev/full")
			}
		}
		err := db.Commit(Meta{Index: 11}, func(put func(k, v []byte) error, _ func(k []byte) error) error {
			value := make([]byte, 3000)
			for i := range 100 {
				if i == 99 && step == "redo last" {
					restore = redirect(t, path+".redo.new", "/dev/full")
				}
				if err := put(fmt.Appendf(nil, "k%d", i), value); err != nil {
					return err
				}
			}
			return nil
		})
		restore()
		db.o.step = func(string) {}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%s: %v", step, err)
		}
		check(t, db, 10, numbered(10, "old"))
		if left, _ := filepath.Glob(path + ".redo*"); len(left) > 0 {
			t.Errorf("%s: remaining files: %v", step, left)
		}
		commit(t, db, 12, numbered(100, "new"))
		check(t, db, 12, numbered(100, "new"))
	}
}

// A commit to a closed file fails, whether it is small or large.
func TestCommitWithoutAFile(t *testing.T) {
	db := openWith(t, tempPath(t), lowLimits)
	readSeparately(t, db)
	if err := db.cur.b.Close(); err != nil {
		t.Fatal(err)
	}
	for _, n := range []int{1, 100} {
		if err := db.Commit(Meta{Index: 1}, numbered(n, "v").all); !errors.Is(err, berrors.ErrDatabaseNotOpen) {
			t.Errorf("%d records: %v", n, err)
		}
	}
}

// copyWithoutRedo is copyDir without redo files.
func copyWithoutRedo(t *testing.T, path string) string {
	t.Helper()
	image := copyDir(t, path)
	for _, end := range []string{".redo", ".redo.new"} {
		if err := os.RemoveAll(image + end); err != nil {
			t.Fatal(err)
		}
	}
	return image
}

// After the commit point an error is final, and the next Open completes the commit.
// Before it, a full disk is not final.
func TestLargeCommitWhoseDiskFails(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	want := numbered(2000, strings.Repeat("new", 100))
	for _, c := range []struct {
		name, step string
		does       func(db *DB) error
		index      uint64 // found by the next Open
	}{
		{"the file is removed before its rename", "redo synced", func(db *DB) error { return os.Remove(db.redoPath() + ".new") }, 10},
		{"it can't be read", "redo renamed", func(db *DB) error { return os.Truncate(db.redoPath(), 3) }, 0},
		{"it ends too early", "redo renamed", func(db *DB) error { return os.Truncate(db.redoPath(), 100_000) }, 0},
		{"no room for the first part", "redo renamed", func(db *DB) error { db.cur.b.MaxSize = 1 << 15; return nil }, 20},
		{"no room for a later part", "part", func(db *DB) error { db.cur.b.MaxSize = 1 << 15; return nil }, 20},
		{"bbolt is closed", "redo renamed", func(db *DB) error { return db.cur.b.Close() }, 20},
		{"the applied file can't be removed", "part", func(db *DB) error { return os.Remove(db.redoPath()) }, 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := tempPath(t)
			db, err := Open(path, lowLimits)
			if err != nil {
				t.Fatal(err)
			}
			commit(t, db, 10, numbered(10, "old"))
			armed := true
			db.o.step = func(name string) {
				if armed && name == c.step {
					armed = false
					if err := c.does(db); err != nil {
						t.Error(err)
					}
				}
			}
			err = db.Commit(Meta{Index: 20}, want.all)
			again := db.Commit(Meta{Index: 21}, contents{"k": "v"}.all)
			if err == nil || again == nil || db.Meta().Index != 10 {
				t.Fatalf("got %v, and then %v, at index %d", err, again, db.Meta().Index)
			}
			if err := db.Close(); err != nil {
				t.Error(err)
			}
			got, err := Open(path, lowLimits)
			switch {
			case c.index == 0:
				if _, ok := errors.AsType[*CorruptError](err); !ok {
					t.Errorf("opened: %v", err)
				}
			case err != nil:
				t.Fatal(err)
			case c.index == 20:
				check(t, got, 20, want)
			default:
				check(t, got, 10, numbered(10, "old"))
			}
			if err == nil {
				if err := got.Close(); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// A reader that starts while a large commit is applied waits, and sees all of it. A
// reader that started before sees the old state.
func TestReadersOfALargeCommit(t *testing.T) {
	path := tempPath(t)
	old, want := numbered(100, "old"), numbered(150, "new")
	var db *DB
	began := make(chan struct{})
	seen := make(chan contents, 1)
	first := true
	o := lowLimits
	o.step = func(name string) {
		if name != "part" || db == nil || !first {
			return
		}
		first = false
		go func() {
			close(began)
			r := contents{}
			if err := db.Load(func(k, v []byte) error { r[string(k)] = string(v); return nil }); err != nil {
				t.Error(err)
			}
			seen <- r
		}()
		<-began
		time.Sleep(10 * time.Millisecond) // lets the reader start; the test is correct without it
	}
	opened := openWith(t, path, lowLimits)
	commit(t, opened, 10, old)
	e, err := opened.Export()
	if err != nil {
		t.Fatal(err)
	}
	opened.o.step = o.step
	db = opened
	commit(t, db, 20, want)
	if got := <-seen; !maps.Equal(got, want) {
		t.Errorf("a reader saw %d records", len(got))
	}
	other := open(t, tempPath(t))
	s, err := other.ImportFrom(e)
	if err := errors.Join(err, e.Close()); err != nil {
		t.Fatal(err)
	}
	if err := other.Install(s); err != nil {
		t.Fatal(err)
	}
	check(t, other, 10, old)
}

// After large commits the file is not much larger than its records. The parts reuse
// pages that other parts freed, and pages that are written in order are full.
func TestSizeAfterLargeCommits(t *testing.T) {
	db := openWith(t, tempPath(t), Options{partOps: 500})
	value := strings.Repeat("v", 300)
	n := 3 * smallCommitOps
	for i := range uint64(4) {
		commit(t, db, i+1, numbered(n, value))
	}
	if err := db.cur.b.View(func(tx *bbolt.Tx) error {
		if net := int64(n * (300 + 7)); tx.Size() > net*3/2 {
			t.Errorf("%d bytes for %d", tx.Size(), net)
		}
		for err := range tx.Check() {
			t.Error(err)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(db.redoPath()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the redo file: %v", err)
	}
}
