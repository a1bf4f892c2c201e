package backup

import (
	"os"
	"os/exec"
	"path/filepath"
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

// underStrace runs doozerd under strace, which makes one system call fail, or kills
// doozerd during the call.
func underStrace(t *testing.T, tmp, fault string, args []string) (string, error) {
	t.Helper()
	bin := clitest.Server(t)
	call, _, _ := strings.Cut(fault, ":")
	cmd := exec.Command("strace", append([]string{
		"-f", "-o", os.DevNull, "-e", "trace=" + call, "-e", "signal=none", "-e", "inject=" + fault,
		bin,
	}, args...)...)
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
