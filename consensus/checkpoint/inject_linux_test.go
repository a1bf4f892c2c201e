package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// faultResult is the result of a script in which a system call failed.
type faultResult struct {
	hit     bool   // the fault was injected
	file    string // base name of the file of the call
	after   int    // number of later writes and syncs of that file
	last    uint64 // last index that was reported as committed
	err     bool   // the script reported an error
	refused bool   // the commit after the error failed too
	out     string
}

// inject runs the script under strace, which makes the nth call fail or kills the
// process in it.
func inject(t *testing.T, path, call, fault string, n int) faultResult {
	t.Helper()
	log := filepath.Join(t.TempDir(), "strace")
	cmd := exec.Command("strace", "-f", "-y", "-o", log, "-e", "trace=pwrite64,fdatasync,fsync,ftruncate,renameat",
		"-e", "signal=none", "-e", fmt.Sprintf("inject=%s:%s:when=%d", call, fault, n), os.Args[0])
	cmd.Env = append(os.Environ(), scriptEnv+"="+path)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("%v\n%s", err, out)
	}
	traced, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	r := faultResult{out: string(out), err: bytes.Contains(out, []byte("error ")), refused: bytes.Contains(out, []byte("refused "))}
	for line := range strings.Lines(string(traced)) {
		switch name := fileOf(line); {
		case strings.Contains(line, "INJECTED"):
			r.hit, r.file = true, name
		case r.hit && name == r.file && !strings.Contains(line, "renameat"):
			r.after++
		}
	}
	if exit != nil && !exit.Exited() { // strace exits in the same way as the traced process
		r.hit = true
	}
	for line := range strings.Lines(r.out) {
		if index, ok := strings.CutPrefix(line, "committed "); ok {
			if r.last, err = strconv.ParseUint(strings.TrimSpace(index), 10, 64); err != nil {
				t.Fatal(err)
			}
		}
	}
	return r
}

// fileOf returns the base name of the first file in a line of the trace.
func fileOf(line string) string {
	_, rest, _ := strings.Cut(line, "<")
	if strings.Contains(line, "renameat(") {
		_, rest, _ = strings.Cut(line, `"`)
	}
	if i := strings.IndexAny(rest, `>"`); i >= 0 {
		rest = rest[:i]
	}
	return filepath.Base(rest)
}

// TestRealFaults runs a process with a real bbolt. It kills the process in the nth
// call of each kind, or makes that call fail. The database must then have the last
// state that was reported as committed, or the next one. If an error leaves the
// content of the file uncertain, the process must not write to the file again.
func TestRealFaults(t *testing.T) {
	need.NoRace(t, "the race detector sees no other process")
	need.Strace(t)
	src := open(t, tempPath(t))
	if err := src.Commit(Meta{Index: snapshotIndex, Term: 1}, stateOf(snapshotIndex).all); err != nil {
		t.Fatal(err)
	}
	stream := export(t, src)
	const kill, eio, enospc = "signal=SIGKILL", "error=EIO", "error=ENOSPC"
	for _, c := range []struct {
		large       bool
		call, fault string
		short       []int // the values of n, except in the long tier
	}{
		{false, "pwrite64", kill, []int{5, 18, 40}}, {false, "fdatasync", kill, []int{4, 13}}, {false, "renameat", kill, []int{2}},
		{false, "fsync", kill, []int{3}}, {false, "ftruncate", kill, []int{2}},
		{false, "pwrite64", eio, []int{9, 31}}, {false, "fdatasync", eio, []int{6, 7, 15}}, {false, "renameat", eio, []int{2}},
		{false, "fsync", eio, []int{3, 5}}, {false, "ftruncate", eio, []int{2}},
		{false, "pwrite64", enospc, []int{12, 28}}, {false, "ftruncate", enospc, []int{2}},
		{true, "pwrite64", kill, []int{9, 50, 120}}, {true, "fdatasync", kill, []int{5, 14, 30}}, {true, "renameat", kill, []int{2, 3}},
		{true, "fsync", kill, []int{3, 4, 5}},
		{true, "pwrite64", eio, []int{14, 61}}, {true, "fdatasync", eio, []int{6, 9, 16}}, {true, "renameat", eio, []int{2, 3}},
		{true, "fsync", eio, []int{3, 4, 5, 6}}, {true, "pwrite64", enospc, []int{14, 61}},
	} {
		hits := 0
		for i, n := 0, 0; ; i++ {
			n++
			if !need.AtLeast(need.Long) {
				if i == len(c.short) {
					break
				}
				n = c.short[i]
			}
			t.Setenv(largeEnv, map[bool]string{true: "1"}[c.large])
			path := tempPath(t)
			if err := os.WriteFile(path+".stream", stream, 0o600); err != nil {
				t.Fatal(err)
			}
			r := inject(t, path, c.call, c.fault, n)
			if !r.hit {
				break // there are fewer than n calls
			}
			hits++
			checkResult(t, path, r, c.fault != kill, c.call == "pwrite64" && c.fault == enospc && !c.large)
			if t.Failed() {
				t.Fatalf("large=%v: %s %s in call %d, of %s; output:\n%s", c.large, c.call, c.fault, n, r.file, r.out)
			}
		}
		if hits == 0 {
			t.Errorf("no fault was injected into %s", c.call)
		}
		t.Logf("large=%v: %s %s: %d times", c.large, c.call, c.fault, hits)
	}
}

// checkResult checks the database after a script. fails means that a call failed,
// instead of the process being killed. full means that a write of a small commit
// found no space.
func checkResult(t *testing.T, path string, r faultResult, fails, full bool) {
	t.Helper()
	staged := strings.HasSuffix(r.file, ".staged")
	opened := r.refused || r.last > 0
	switch {
	case fails && !r.err:
		t.Error("the script reported no error")
	case fails && opened && (full || staged) && r.refused && r.last < snapshotIndex:
		t.Error("a failed stage or a full disk was final")
	case fails && opened && !full && !staged && (!r.refused || r.after > 0):
		t.Errorf("next commit rejected: %v; the file was written or synced %d times after the failure", r.refused, r.after)
	}
	db, err := Open(path, Options{})
	if err != nil {
		t.Errorf("open: %v", err)
		return
	}
	defer db.Close()
	index := db.Meta().Index
	next := map[uint64]uint64{6: snapshotIndex, snapshotIndex + 4: 90}[r.last]
	if next == 0 {
		next = r.last + 1
	}
	if index != r.last && index != next {
		t.Errorf("found index %d, but %d was the last committed", index, r.last)
	}
	want := stateOf(index)
	if index == 0 {
		want = contents{}
	}
	check(t, db, index, want)
	if _, err := os.Stat(path + ".staged"); err == nil {
		t.Error("the staged file remains")
	}
	commit(t, db, 100, stateOf(100))
}
