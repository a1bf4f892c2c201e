package main

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// asDoozerd is the environment variable that makes the test binary run as doozerd.
const asDoozerd = "DOOZER_TEST_BE_DOOZERD=1"

func TestMain(m *testing.M) {
	if name, value, _ := strings.Cut(asDoozerd, "="); os.Getenv(name) == value {
		main()
	}
	os.Exit(m.Run())
}

// process is a separate doozerd process, for tests that affect a whole process.
type process struct {
	cmd    *exec.Cmd
	stdout output.Buffer
	stderr output.Buffer
	exited chan struct{}
}

// startProcess runs setup in a shell, which is then replaced by doozerd.
func startProcess(t *testing.T, setup string, args ...string) *process {
	t.Helper()
	p := &process{exited: make(chan struct{})}
	p.cmd = exec.Command("sh", append([]string{"-c", setup + ` exec "$0" "$@"`, os.Args[0]}, args...)...)
	p.cmd.Env = append(os.Environ(), asDoozerd)
	p.cmd.Stdout, p.cmd.Stderr = &p.stdout, &p.stderr
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // without a terminal
	need.Signals()
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // until the process exits; the cleanup kills it
		defer close(p.exited)
		_ = p.cmd.Wait() // status returns the result
	}()
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill() // it may have exited already
		<-p.exited
		if t.Failed() {
			t.Logf("doozerd %q:\n%s", args, p.stderr.String())
		}
	})
	return p
}

func (p *process) signal(t *testing.T, s syscall.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Fatal(err)
	}
}

// status waits until the process exits and returns its exit status, or -1 if a
// signal killed it.
func (p *process) status(t *testing.T) int {
	t.Helper()
	select {
	case <-p.exited:
		return p.cmd.ProcessState.ExitCode()
	case <-time.After(patience):
		t.Fatal("doozerd does not exit")
		return 0
	}
}

// logs waits for a line that contains words.
func (p *process) logs(t *testing.T, words string) {
	t.Helper()
	poll.Until(t, "the log has "+words, func() bool { return strings.Contains(p.stderr.String(), words) })
}
