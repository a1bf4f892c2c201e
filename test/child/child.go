// Package child (internal to doozer) runs functions of a test binary in child processes. Tests
// can kill and suspend these processes. The package also starts a node for them.
//
//	func TestMain(m *testing.M) { child.Main(m, map[string]func(){"worker": worker}) }
package child

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// functionEnv is the environment variable that names a child's function.
const functionEnv = "DOOZER_TEST_FUNCTION"

// lineTimeout bounds the wait for a line. Only a hang exceeds it.
const lineTimeout = time.Minute

// Main runs the tests or, in a child process, the child's function.
func Main(m *testing.M, functions map[string]func()) {
	if fn := functions[os.Getenv(functionEnv)]; fn != nil {
		fn()
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// Node starts a node that stops after the test, and sets DOOZER_URI to its address
// for children.
func Node(t testing.TB) (addr string) {
	t.Helper()
	need.Tier(t, need.All)
	addr = doozertest.Start(t, doozertest.Options{}).URI()
	t.Setenv("DOOZER_URI", addr)
	return addr
}

// Process is a child process. It is killed after the test.
type Process struct {
	t      *testing.T
	cmd    *exec.Cmd
	lines  chan string // of stdout
	stderr bytes.Buffer
}

// Start runs a function of Main in a child process with the arguments args.
func Start(t *testing.T, function string, args ...string) *Process {
	t.Helper()
	need.Tier(t, need.All)
	p := &Process{t: t, cmd: exec.Command(os.Args[0], args...), lines: make(chan string)}
	p.cmd.Env = append(os.Environ(), functionEnv+"="+function)
	p.cmd.Stderr = &p.stderr
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(p.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			select {
			case p.lines <- s.Text():
			case <-done:
			}
		}
		_ = p.cmd.Wait()
	}()
	t.Cleanup(func() {
		close(done)
		p.Signal(syscall.SIGKILL)
		for range p.lines {
		}
	})
	return p
}

// Signal sends a signal, such as SIGKILL, SIGSTOP or SIGCONT.
func (p *Process) Signal(s syscall.Signal) { p.cmd.Process.Signal(s) }

// Expect reads lines until one contains text, and returns that line.
func (p *Process) Expect(text string) string {
	p.t.Helper()
	var seen []string
	timeout := time.After(lineTimeout)
	for {
		select {
		case line, ok := <-p.lines:
			if !ok {
				p.t.Fatalf("the child exited without %q: %q, %v: %s", text, seen, p.cmd.ProcessState, &p.stderr)
			}
			if strings.Contains(line, text) {
				return line
			}
			seen = append(seen, line)
		case <-timeout:
			p.t.Fatalf("no line with %q within %v: %q", text, lineTimeout, fmt.Sprint(seen))
		}
	}
}
