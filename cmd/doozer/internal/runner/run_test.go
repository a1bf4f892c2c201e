package runner

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/sys/bootclock"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestMain lets the test binary act as a guard.
func TestMain(m *testing.M) {
	if IsGuard(os.Args) {
		os.Exit(RunGuard(os.Args))
	}
	os.Exit(m.Run())
}

// start returns a guard. Its commands have the stdout out, which is complete when close
// returns.
func start(t *testing.T) (g *Guard, out *bytes.Buffer, close func()) {
	t.Helper()
	out = &bytes.Buffer{}
	g, err := Start(cli.New(os.Environ(), nil, out, io.Discard), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	return g, out, g.Close
}

func shell(t *testing.T, script string) Command {
	t.Helper()
	path, err := exec.LookPath("sh")
	if err != nil {
		t.Fatal(err)
	}
	return Command{Path: path, Args: []string{"sh", "-c", script}, Grace: time.Minute}
}

// One guard runs several commands in succession. Each gets its own input and
// environment, and its status and the end of its output are reported.
func TestCommands(t *testing.T) {
	g, out, closeGuard := start(t)
	for _, c := range []struct {
		script, input, tail string
		status              int
		text                string
	}{
		{script: `cat; echo "$X"; exit 3`, input: "in", tail: "inx\n", status: 3, text: "exit status 3"},
		{script: `echo "$X" >&2`, tail: "x\n"},
		{script: `cat`, input: ""},
		{script: `printf 123456789`, tail: "6789"},
		{script: `kill -TERM $$`, status: 143, text: "signal: terminated"},
		{script: `exit 143`, status: 143, text: "exit status 143"},
	} {
		cmd := shell(t, c.script)
		cmd.Input = []byte(c.input)
		cmd.HasInput = true
		cmd.Env = []string{"X=x"}
		cmd.OutputTail = 4
		exit, err := g.Run(Job{Command: cmd})
		if err != nil || exit.Status != c.status || string(exit.Output) != c.tail {
			t.Errorf("%s: %+v, output %q, %v", c.script, exit, exit.Output, err)
		}
		if text := exit.Err(); text == nil && c.text != "" || text != nil && text.Error() != c.text {
			t.Errorf("%s: error %v, want %s", c.script, text, c.text)
		}
	}
	closeGuard()
	if got := out.String(); got != "inx\n123456789" {
		t.Errorf("output %q", got)
	}
}

// rollingHold is a Hold that ends this long after its last extension.
type rollingHold time.Duration

func (r rollingHold) Deadline() time.Duration { return bootclock.Now() + time.Duration(r) }
func (rollingHold) Context() context.Context  { return context.Background() }

// A command whose Hold is lost gets SIGTERM without a wait for the deadline.
func TestLost(t *testing.T) {
	g, _, _ := start(t)
	lost := make(chan struct{})
	exit, err := g.Run(Job{
		Command: shell(t, "exec sleep 60"), Hold: rollingHold(time.Hour), TTL: time.Hour,
		Lost: lost, Started: func(int) { close(lost) },
	})
	if err != nil || !exit.Lost || exit.Signal != syscall.SIGTERM {
		t.Errorf("%+v, %v; want a loss and SIGTERM", exit, err)
	}
}

// A command that has to stop leaves no process behind, even in another session. A
// daemon of an earlier command survives.
func TestStop(t *testing.T) {
	need.Program(t, "setsid")
	g, _, _ := start(t)
	dir := t.TempDir()
	leave := func(name string) string {
		return `setsid sh -c 'echo $$ >` + filepath.Join(dir, name) + `; exec sleep 100' & `
	}
	pid := func(name string) int {
		for {
			text, _ := os.ReadFile(filepath.Join(dir, name))
			if n, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
				return n
			}
			g.Extend() // a Hold must last until the command has started its processes
			time.Sleep(time.Millisecond)
		}
	}
	if exit, err := g.Run(Job{Command: shell(t, leave("daemon")+"true")}); err != nil || exit.Status != 0 {
		t.Fatal(exit, err)
	}
	daemon := pid("daemon")
	defer syscall.Kill(daemon, syscall.SIGKILL)
	for name, job := range map[string]Job{
		"stopped": {},
		"late":    {Hold: rollingHold(2 * time.Second), TTL: time.Second},
	} {
		job.Command = shell(t, "trap '' TERM; "+leave(name)+"wait; wait")
		job.Grace = 10 * time.Millisecond
		started := make(chan struct{})
		go func() {
			pid(name)
			close(started)
		}()
		if name == "stopped" {
			job.Stop = started
		}
		exit, err := g.Run(job)
		if err != nil || exit.Signal != syscall.SIGKILL || exit.Lost != (name == "late") {
			t.Errorf("%s: %+v, %v", name, exit, err)
		}
		if err := syscall.Kill(pid(name), 0); !errors.Is(err, syscall.ESRCH) {
			t.Errorf("%s: a process remains: %v", name, err)
		}
	}
	if err := syscall.Kill(daemon, 0); err != nil {
		t.Error("the daemon of an earlier command was killed:", err)
	}
}

// awaitFile waits until a command has written a line to a file, and returns the line.
func awaitFile(path string) string {
	for {
		text, _ := os.ReadFile(path)
		if line, ok := strings.CutSuffix(string(text), "\n"); ok {
			return line
		}
		time.Sleep(time.Millisecond)
	}
}

// A command gets all of its grace, also beyond the deadline at the time of SIGTERM.
func TestGraceOutlastsDeadline(t *testing.T) {
	t.Parallel()
	g, _, _ := start(t)
	ready := filepath.Join(t.TempDir(), "ready")
	hold := rollingHold(3 * time.Second)
	job := Job{Command: shell(t, "trap '' TERM; echo >"+ready+"; sleep 100"), Hold: &hold, TTL: time.Second}
	job.Grace = 3 * time.Second
	var stopped time.Duration
	job.Started = func(int) {
		awaitFile(ready)
		stopped = bootclock.Now()
		g.sendOrder(order{Stop: true})
		hold = rollingHold(time.Hour)
		g.Extend()
	}
	exit, err := g.Run(job)
	if got := bootclock.Now() - stopped; err != nil || exit.Signal != syscall.SIGKILL || got < job.Grace {
		t.Errorf("%+v, %v after %v; want SIGKILL after %v", exit, err, got, job.Grace)
	}
}

// The guard neither waits for a daemon nor kills it.
func TestDaemons(t *testing.T) {
	need.Linux(t, "/proc")
	need.Program(t, "setsid")
	g, _, _ := start(t)
	const (
		daemon = `sh -c 'echo $$ >"$DIR/pid"; exec sleep 100' >/dev/null 2>&1 & `
		ready  = `until [ -s "$DIR/pid" ]; do sleep 0.01; done; echo >"$DIR/ready"; `
		idle   = `while :; do sleep 0.01; done`
	)
	for _, c := range []struct {
		name, script string
		signal       syscall.Signal
	}{
		{"normal exit", daemon + ready + "exit 3", 0},
		{"setsid", "setsid " + daemon + ready + idle, syscall.SIGTERM},
		{"nohup", "trap exit QUIT; nohup " + daemon + ready + idle, syscall.SIGQUIT},
		{"started by a trap", "leave() { setsid " + daemon + `exit; }; trap leave TERM; echo >"$DIR/ready"; ` + idle, syscall.SIGTERM},
	} {
		dir := t.TempDir()
		signals := make(chan os.Signal, 1)
		job := Job{Command: shell(t, "ulimit -c 0; "+c.script), Signals: signals}
		job.Env = []string{"DIR=" + dir}
		job.Started = func(int) {
			awaitFile(filepath.Join(dir, "ready"))
			signals <- c.signal // 0 sends nothing
		}
		if _, err := g.Run(job); err != nil {
			t.Fatal(err)
		}
		pid, err := strconv.Atoi(awaitFile(filepath.Join(dir, "pid")))
		if err != nil {
			t.Fatal(err)
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Errorf("%s: the daemon has not outlived the command: %v", c.name, err)
		}
	}
}

// A program that survives the signal of its script is named, and still stops with the Hold.
func TestSurvivorIsNamed(t *testing.T) {
	t.Parallel()
	need.Linux(t, "/proc")
	g, _, _ := start(t)
	ready := filepath.Join(t.TempDir(), "ready")
	signals := make(chan os.Signal, 1)
	lost := make(chan struct{})
	var warning string
	g.warn = func(text string) {
		if strings.Contains(text, "waiting") {
			warning = text
			close(lost)
		}
	}
	exit, err := g.Run(Job{
		Command: shell(t, `sh -c 'trap : USR1 TERM; echo $$ >`+ready+`; while :; do sleep 0.1; done'; true`),
		Hold:    rollingHold(time.Hour), TTL: time.Hour, Lost: lost, Signals: signals,
		Started: func(int) {
			awaitFile(ready)
			signals <- syscall.SIGUSR1
		},
	})
	if err != nil || !exit.Lost || exit.Signal != syscall.SIGUSR1 {
		t.Errorf("%+v, %v; want a loss, and the signal that has ended the script", exit, err)
	}
	if want := "waiting for process " + awaitFile(ready) + " (sh)"; !strings.Contains(warning, want) {
		t.Errorf("warning %q, want %q", warning, want)
	}
}

// If the guard is suspended, doozer kills the command at the deadline. The guard still
// reports that the Hold was lost.
func TestGuardSuspended(t *testing.T) {
	g, _, _ := start(t)
	for range 10 { // the guard may notice the exit or the time first
		exit, err := g.Run(Job{
			Command: shell(t, "exec sleep 100"), Hold: rollingHold(100 * time.Millisecond), TTL: 100 * time.Millisecond,
			Started: func(int) {
				g.cmd.Process.Signal(syscall.SIGSTOP)
				g.Extend() // doozer has set its alarm for the previous deadline
			},
		})
		g.cmd.Process.Signal(syscall.SIGCONT) // the guard may have finished before it was suspended
		if err != nil || !exit.Lost {
			t.Fatalf("%+v, %v", exit, err)
		}
	}
}

// Close returns although another process has inherited the pipe for reports.
func TestCloseWithInheritedPipe(t *testing.T) {
	need.Linux(t, "/proc")
	g, _, closeGuard := start(t)
	w, err := os.OpenFile("/proc/self/fd/"+fdOf(t, g.reportPipe), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	hang := time.AfterFunc(time.Minute, func() { w.Close() })
	closeGuard()
	if !hang.Stop() {
		t.Error("Close has waited for the end of the pipe")
	}
}

// fdOf returns the descriptor of f. Unlike f.Fd, it leaves f nonblocking.
func fdOf(t *testing.T, f *os.File) (number string) {
	t.Helper()
	raw, err := f.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { number = strconv.Itoa(int(fd)) })
	}
	if err != nil {
		t.Fatal(err)
	}
	return number
}

// A command that kills its parent process kills the guard.
func TestGuardKilled(t *testing.T) {
	g, _, _ := start(t)
	if _, err := g.Run(Job{Command: shell(t, "kill -9 $PPID; sleep 100")}); !errors.Is(err, ErrGuardGone) {
		t.Error(err)
	}
}
