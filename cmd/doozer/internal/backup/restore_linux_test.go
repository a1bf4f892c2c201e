package backup

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestRealHarm runs each command of doozerd that creates a data directory, while
// the disk is full, the disk fails, or the command is killed. Afterwards the
// directory is missing, or no node starts from it. In both cases, the same command
// then succeeds.
func TestRealHarm(t *testing.T) {
	t.Parallel()
	need.Strace(t)
	c := clitest.StartReal(t, 1)
	dir := t.TempDir()
	file, archive := filepath.Join(dir, "b"), filepath.Join(dir, "archive")
	for range 3 {
		clitest.Step{Line: "set /a " + strings.Repeat("x", 10_000), Stdout: `\d+\n`}.Check(t, program, c.URI())
	}
	clitest.Step{Line: "backup " + file, Stdout: `.*\n`}.Check(t, program, c.URI())
	if err := os.Mkdir(archive, 0o700); err != nil {
		t.Fatal(err)
	}
	clitest.Step{Line: "backup " + filepath.Join(archive, "20260101T000000Z-0.backup.gz"), Stdout: `.*\n`}.Check(t, program, c.URI())
	clitest.KillAll(c)

	const full = "free some space"
	for _, verb := range []struct{ name, line string }{
		{"restore", "restore --from " + file + " --data-dir NEW"},
		{"restore from an archive", "restore --from " + archive + " --data-dir NEW"},
		{"look", "look " + file},
	} {
		for _, harm := range []struct{ fault, says string }{
			{"pwrite64:error=ENOSPC:when=1", full},
			{"fallocate:error=ENOSPC:when=1", full},
			{"fdatasync:error=EIO:when=1", "input/output error"},
			{"pwrite64:signal=SIGKILL:when=1", ""},
			{"fallocate:signal=SIGKILL:when=1", ""},
		} {
			what := verb.name + ", " + harm.fault
			tmp := t.TempDir()
			fresh := filepath.Join(tmp, "new")
			args := strings.Fields(strings.ReplaceAll(verb.line, "NEW", fresh))
			out, err := underStrace(t, tmp, harm.fault, args)
			killed := strings.Contains(harm.fault, "SIGKILL")
			if err == nil || !killed && !strings.Contains(out, harm.says) {
				t.Errorf("%s: %v, %s", what, err, out)
			}
			if left := clitest.Entries(t, tmp); !killed && len(left) > 0 {
				t.Errorf("%s left %q", what, left)
			}
			if verb.name == "look" {
				continue
			}
			if killed {
				out := clitest.Doozerd(t, 2, "--data-dir", fresh, "--listen", c.Node("a").Addr(), "--web", "false")
				if !strings.Contains(out, "has not ended: run it again") {
					t.Errorf("%s: a node starts: %s", what, out)
				}
			}
			clitest.Doozerd(t, 0, args...)
		}
	}
}

// TestRealUnreadableFile recovers a store of one node whose disk can't read state.db. The log
// has all writes.
func TestRealUnreadableFile(t *testing.T) {
	t.Parallel()
	need.Strace(t)
	c := clitest.StartReal(t, 1)
	a := c.Node("a")
	clitest.Step{Line: "set /f/1 kept", Stdout: `\d+\n`}.Check(t, program, c.URI())
	want := written(t, c.URI(), "/f/*")
	clitest.KillAll(c)
	state := filepath.Join(a.DataDir(), "state.db")
	if err := os.Truncate(state, 64<<10); err != nil { // strace is slow, and recover tries each sector
		t.Fatal(err)
	}
	for _, fault := range []string{"pread64:error=EIO", "openat:error=EIO"} {
		tmp := t.TempDir()
		into := filepath.Join(tmp, "new")
		out, err := underStrace(t, tmp, fault, []string{"recover", "--data-dir", a.DataDir(), "--into", into}, state)
		if err != nil || !strings.Contains(out, "state.db: the disk can't read all of it") || !strings.Contains(out, "Safe: every acknowledged write") {
			t.Fatalf("%s: %v, %s", fault, err, out)
		}
		if strings.HasPrefix(fault, "openat") {
			clitest.StartOn(t, a, into)
		}
	}
	if got := written(t, a.Addr(), "/f/*"); got != want {
		t.Errorf("recovered %q, want %q", got, want)
	}
}

// A last segment that can't be opened may have writes, even if no other file names it.
func TestRealUnreadableLastSegment(t *testing.T) {
	t.Parallel()
	need.Strace(t)
	c := clitest.StartReal(t, 1)
	clitest.Step{Line: "set /f/1 kept", Stdout: `\d+\n`}.Check(t, program, c.URI())
	clitest.KillAll(c)
	dir := c.Node("a").DataDir()
	last := dir + "/log/0000000000000009-0000000000000099.wal"
	if err := errors.Join(os.Remove(dir+"/past.json"), os.RemoveAll(dir+"/spare.json"), os.WriteFile(last, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	out, err := underStrace(t, t.TempDir(), "openat:error=EIO", []string{"recover", "--data-dir", dir}, last)
	if err == nil || !strings.Contains(out, "a may have had later writes") {
		t.Errorf("recover: %v, %s", err, out)
	}
}

// underStrace runs doozerd under strace, which makes one system call fail, or kills
// doozerd during the call. If files are given, only calls on them are affected.
func underStrace(t *testing.T, tmp, fault string, args []string, files ...string) (string, error) {
	t.Helper()
	bin := clitest.Server(t)
	call, _, _ := strings.Cut(fault, ":")
	flags := []string{"-f", "-o", os.DevNull, "-e", "trace=" + call, "-e", "signal=none", "-e", "inject=" + fault}
	for _, file := range files {
		flags = append(flags, "-P", file)
	}
	cmd := exec.Command("strace", slices.Concat(flags, []string{bin}, args)...)
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
