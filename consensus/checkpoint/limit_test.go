package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// inChild runs the test again in a child process. It returns true in the child and
// false in the parent.
func inChild(t *testing.T) bool {
	t.Helper()
	if os.Getenv(againEnv) != "" {
		return true
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), againEnv+"=1")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
	return false
}

const againEnv = "CHECKPOINT_TEST_AGAIN"

// limitFileSize makes writes beyond the first n bytes of any file fail, until
// restore is called. It affects the whole process, so it must run in a child: in
// the parent, writes of go test would fail too.
func limitFileSize(t *testing.T, n int64) (restore func()) {
	t.Helper()
	signal.Ignore(syscall.SIGXFSZ)
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &old); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: uint64(n), Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &old); err != nil {
			t.Error(err)
		}
		signal.Reset(syscall.SIGXFSZ)
	}
}

// stateAt10 creates a database at index 10 and returns its path.
func stateAt10(t *testing.T, r contents) string {
	t.Helper()
	path := tempPath(t)
	db, err := Open(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(5) { // several commits leave free pages, which the next commit can use
		commit(t, db, 6+i, r)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

// Writes beyond the first n pages of any file fail, for many values of n. The
// previous state must remain, without incomplete files.
func TestWritesFailFromEveryPageOn(t *testing.T) {
	if !inChild(t) {
		return
	}
	page := int64(os.Getpagesize())
	src := open(t, tempPath(t))
	want := contents{}
	for i := range 40 {
		want[fmt.Sprintf("k%03d", i)] = strings.Repeat("new", 1000)
	}
	commit(t, src, 20, want)
	stream := export(t, src)
	base := stateAt10(t, numbered(200, "old"))
	failures := map[string]int{}
	for pages := int64(0); pages < 64; pages += 1 + pages/12 {
		path := copyDir(t, base)
		db, err := Open(path, Options{})
		if err != nil {
			t.Fatal(err)
		}
		lift := limitFileSize(t, pages*page)
		stage, stageErr := db.ImportFrom(bytes.NewReader(stream))
		commitErr := db.Commit(Meta{Index: 11}, want.all)
		fresh, createErr := Open(filepath.Join(t.TempDir(), "new.db"), Options{})
		lift()
		if createErr == nil {
			check(t, fresh, 0, contents{})
			if err := fresh.Close(); err != nil {
				t.Error(err)
			}
		} else {
			failures["create"]++
			if !tooLarge(createErr) {
				t.Fatalf("%d pages: create: %v", pages, createErr)
			}
		}
		if stageErr == nil {
			if err := stage.Abort(); err != nil {
				t.Error(err)
			}
		} else {
			failures["stage"]++
			if !tooLarge(stageErr) {
				t.Fatalf("%d pages: stage: %v", pages, stageErr)
			}
		}
		if _, err := os.Stat(path + ".staged"); err == nil {
			t.Errorf("%d pages: the staged file remains", pages)
		}
		index := uint64(11)
		now := contents{}
		maps.Copy(now, numbered(200, "old"))
		maps.Copy(now, want)
		if commitErr != nil {
			failures["commit"]++
			index = 10
			now = numbered(200, "old")
			if !tooLarge(commitErr) {
				t.Fatalf("%d pages: commit: %v", pages, commitErr)
			}
			if err := db.Commit(Meta{Index: 12}, want.all); err == nil {
				t.Errorf("%d pages: a commit succeeded after a failed one", pages)
			}
		}
		if err := db.Close(); err != nil {
			t.Error(err)
		}
		again, err := Open(path, Options{})
		if err != nil {
			t.Fatalf("%d pages: %v", pages, err)
		}
		check(t, again, index, now)
		reinstall(t, again)
		if err := again.Close(); err != nil {
			t.Error(err)
		}
	}
	t.Logf("failed: %v", failures)
	if failures["create"] == 0 || failures["stage"] < 3 || failures["commit"] == 0 {
		t.Error("there were too few failures for an effective test")
	}
}

// tooLarge reports whether err is EFBIG. It compares texts too, because bbolt does
// not wrap all errors.
func tooLarge(err error) bool {
	return errors.Is(err, syscall.EFBIG) || strings.Contains(err.Error(), syscall.EFBIG.Error())
}
