package runner

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// A script is a command that writes the id of a background program to the file "pid".
type script struct {
	Job
	t       *testing.T
	guard   *Guard
	dir     string
	signals chan os.Signal
}

// awaitSignal announces that a script is ready, and waits for a signal.
const awaitSignal = "echo >ready; while :; do sleep 0.01; done"

// newScript returns a script. A warning of its guard fails the test.
func newScript(t *testing.T, text string) *script {
	need.Signals()
	s := &script{t: t, dir: t.TempDir(), signals: make(chan os.Signal, 1)}
	s.guard, _, _ = start(t)
	s.guard.warn = func(text string) {
		t.Error("warning:", text)
		syscall.Kill(s.program(), syscall.SIGKILL)
	}
	s.Job = Job{Command: shell(t, `ulimit -c 0; cd "$DIR"; exec >/dev/null 2>&1; `+text), Signals: s.signals}
	s.Env = []string{"DIR=" + s.dir}
	return s
}

func (s *script) await(name string) string { return awaitFile(filepath.Join(s.dir, name)) }

func (s *script) wrote(name string) bool {
	_, err := os.Stat(filepath.Join(s.dir, name))
	return err == nil
}

func (s *script) program() int {
	pid, err := strconv.Atoi(s.await("pid"))
	if err != nil {
		s.t.Fatal(err)
	}
	return pid
}

// run runs the script, and reports whether its program has outlived it.
func (s *script) run() (outlived bool) {
	if _, err := s.guard.Run(s.Job); err != nil {
		s.t.Fatal(err)
	}
	return syscall.Kill(s.program(), syscall.SIGKILL) == nil
}

// awaitProbe waits until the script is ready, and its guard has a signalProbe.
func (s *script) awaitProbe() {
	s.await("ready")
	until(func() bool { return slices.ContainsFunc(readProcessTree()(s.guard.cmd.Process.Pid), isProbe) })
}

// isProbe reports whether a process runs the script of the probe. Before that, a new child
// of the guard may still be outside the command's process group.
func isProbe(pid int) bool {
	args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return strings.Contains(string(args), probeScript)
}

func until(ok func() bool) {
	for !ok() {
		time.Sleep(time.Millisecond)
	}
}

// together runs subtests all at once, because they mostly wait.
func together(t *testing.T, tests map[string]func(*testing.T)) {
	done := make(chan bool)
	for name, test := range tests {
		go func() { done <- t.Run(name, test) }()
	}
	for range tests {
		<-done
	}
}

// polite starts a program that survives SIGHUP and SIGINT. It notes each SIGTERM in the file
// "terms", and exits a second after the first.
const polite = `sh -c 'trap : HUP; trap "echo >>terms; n=10" TERM; echo $$ >pid; n=-1
	while [ $n != 0 ]; do sleep 0.1; n=$((n-1)); done; echo >stopped' & until [ -s pid ]; do sleep 0.01; done; `

// stubborn starts a program that only SIGKILL ends.
const stubborn = `sh -c 'trap "" TERM; echo $$ >pid; exec sleep 100' & `

const noGrace = -1

// After a signal, the remaining programs get exactly one SIGTERM, and time to shut down.
func TestRemainingPrograms(t *testing.T) {
	t.Parallel()
	need.Program(t, "timeout")
	forward := func(sig syscall.Signal) func(*script, int) {
		return func(s *script, _ int) { s.signals <- sig }
	}
	toGroup := func(sig syscall.Signal) func(*script, int) {
		return func(s *script, pid int) {
			s.awaitProbe()
			syscall.Kill(-pid, sig)
		}
	}
	const exitsAtSignal = "trap 'exit 0' HUP INT TERM; " + polite + awaitSignal
	tests := make(map[string]func(*testing.T))
	for _, c := range []struct {
		name, script string
		signal       func(s *script, pid int)
	}{
		{"failed reload", exitsAtSignal, forward(syscall.SIGHUP)},
		{"SIGTERM", exitsAtSignal, forward(syscall.SIGTERM)},
		{"SIGINT to the group", exitsAtSignal, toGroup(syscall.SIGINT)},
		{"SIGTERM to the group", exitsAtSignal, toGroup(syscall.SIGTERM)},
		{"started by a trap", "leave() { " + polite + "exit 0; }; trap leave INT; " + awaitSignal, forward(syscall.SIGINT)},
		{"crash", polite + "kill -9 $$", nil},
		{"crash without exec", polite + "sh -c 'kill -9 $$'; exit $?", nil},
		{"timeout", polite + "timeout 0.01 sleep 100; exit $?", nil},
	} {
		tests[c.name] = func(t *testing.T) {
			s := newScript(t, c.script)
			s.guard.warn = func(string) {}
			if c.signal != nil {
				s.Started = func(pid int) {
					s.await("ready")
					c.signal(s, pid)
				}
			}
			if s.run() || !s.wrote("stopped") {
				t.Error("the guard has not waited for the shutdown")
			}
			if terms, _ := os.ReadFile(filepath.Join(s.dir, "terms")); len(terms) != 1 {
				t.Errorf("SIGTERM was sent %d times", len(terms))
			}
		}
	}
	together(t, tests)
}

// A daemon that a script starts in its last line has time to call setsid.
func TestLateDaemon(t *testing.T) {
	t.Parallel()
	need.Program(t, "setsid")
	s := newScript(t, "(sleep 0.02; exec setsid sleep 100) & echo $! >pid; exit 130")
	s.Grace = 0
	if !s.run() {
		t.Error("the daemon was killed")
	}
}

// TestGraceOfPrograms checks when the programs of an ended command get SIGKILL.
func TestGraceOfPrograms(t *testing.T) {
	t.Parallel()
	need.Program(t, "setsid")
	together(t, map[string]func(*testing.T){
		"crash":                   func(t *testing.T) { testLimit(t, syscall.SIGKILL, time.Second) },
		"crash without a grace":   func(t *testing.T) { testLimit(t, syscall.SIGKILL, noGrace) },
		"SIGHUP without a grace":  func(t *testing.T) { testLimit(t, syscall.SIGHUP, noGrace) },
		"SIGTERM without a grace": func(t *testing.T) { testLongShutdown(t, syscall.SIGTERM) },
		"SIGINT without a grace":  func(t *testing.T) { testLongShutdown(t, syscall.SIGINT) },
		"new workers":             testNewWorkers,
		"late heartbeat":          testLateHeartbeat,
	})
}

// The programs of a script that has died of sig may ignore SIGTERM. They must not keep the Hold.
func testLimit(t *testing.T, sig syscall.Signal, grace time.Duration) {
	s := newScript(t, "setsid sh -c 'echo $$ >daemon; exec sleep 100' & "+stubborn+awaitSignal)
	s.guard.warn = func(string) { s.guard.sendOrder(order{Signal: int(syscall.SIGTERM)}) } // must not cancel the limit
	s.Grace = grace
	var daemon int
	s.Started = func(pid int) {
		s.program()
		daemon, _ = strconv.Atoi(s.await("daemon"))
		syscall.Kill(pid, sig)
	}
	began := time.Now()
	if s.run() || time.Since(began) > time.Minute {
		t.Error("the worker was not killed")
	}
	if daemon == 0 || syscall.Kill(daemon, syscall.SIGKILL) != nil {
		t.Error("the daemon was killed")
	}
}

// onTerm returns the start of a server that runs trap at SIGTERM.
func onTerm(trap string) string {
	return `sh -c 'trap "` + trap + `" TERM; echo $$ >pid; for i in $(seq 1000); do sleep 0.1; done' & `
}

// If a person stops doozer, and has given no grace, a shutdown may take longer than defaultGrace.
func testLongShutdown(t *testing.T, sig syscall.Signal) {
	shutdown := fmt.Sprintf("sleep %.0f; echo >stopped; exit", defaultGrace.Seconds()+1)
	s := newScript(t, onTerm(shutdown)+awaitSignal)
	s.guard.warn = func(string) {}
	s.Grace = noGrace
	s.Started = func(int) {
		s.program()
		s.signals <- sig
	}
	if s.run() || !s.wrote("stopped") {
		t.Error("the shutdown was cut short")
	}
}

// A command that has got SIGTERM for its deadline is killed, even if the Hold then recovers.
func testLateHeartbeat(t *testing.T) {
	s := newScript(t, "trap '' TERM; echo $$ >pid; exec sleep 100")
	hold := rollingHold(time.Minute)
	s.Hold = &hold
	s.TTL = 6 * time.Second
	s.Grace = time.Second
	s.Started = func(int) {
		s.program()
		s.guard.sendOrder(order{Lost: true})
		hold = rollingHold(time.Hour)
		s.guard.Extend()
	}
	if exit, err := s.guard.Run(s.Job); err != nil || exit.Signal != syscall.SIGKILL {
		t.Errorf("%+v, %v; want SIGKILL", exit, err)
	}
}

// The grace also follows a SIGTERM that doozer has not sent. At its end, the workers that a
// server has started since are killed too.
func testNewWorkers(t *testing.T) {
	s := newScript(t, onTerm(`sleep 100 & echo \$! >worker`)+awaitSignal)
	s.guard.warn = func(string) {}
	s.Grace = 5 * time.Second
	s.Started = func(pid int) {
		s.program()
		syscall.Kill(pid, syscall.SIGTERM)
	}
	began := time.Now()
	if s.run() || time.Since(began) > time.Minute {
		t.Fatal("the server was not killed")
	}
	text, err := os.ReadFile(filepath.Join(s.dir, "worker"))
	if err != nil {
		t.Fatal("the server has not got its grace:", err)
	}
	worker, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || syscall.Kill(worker, syscall.SIGKILL) == nil {
		t.Error("the worker has outlived the command")
	}
}

// If the Hold is gone, the next holder may already run, so nothing waits for the deadline.
func TestLostKillsTheRest(t *testing.T) {
	for _, order := range []string{"Lost", "Stop"} {
		s := newScript(t, stubborn+awaitSignal)
		ctx, end := context.WithCancel(t.Context())
		s.Hold = endingHold{ctx}
		s.TTL = time.Hour
		if order == "Lost" {
			s.Lost = ctx.Done()
		} else {
			s.Stop = ctx.Done()
		}
		s.Started = func(int) {
			s.program()
			end()
		}
		if s.run() {
			t.Errorf("%s: the program has outlived the script", order)
		}
	}
}

// A request to reload reaches only the first process, since it would kill a worker.
func TestReload(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2} {
		// A worker that dies of the signal has another status than that of SIGKILL.
		s := newScript(t, "sleep 100 & echo $! >pid; trap 'kill -9 $!; wait $!; exit $?' HUP USR1 USR2; "+awaitSignal)
		s.Started = func(int) {
			s.await("ready")
			s.signals <- sig
		}
		if exit, err := s.guard.Run(s.Job); err != nil || exit.Status != 128+int(syscall.SIGKILL) || exit.Stopped {
			t.Errorf("%v: %+v, %v", sig, exit, err)
		}
	}
}

// A command that exits with 0 when doozer stops it has not succeeded.
func TestStoppedIsNoSuccess(t *testing.T) {
	for name, c := range map[string]struct {
		stop   func(s *script)
		status int
	}{
		"Stop":                 {func(s *script) { s.guard.sendOrder(order{Stop: true}) }, 143},
		"Lost":                 {func(s *script) { s.guard.sendOrder(order{Lost: true}) }, 143},
		"SIGTERM":              {func(s *script) { s.signals <- syscall.SIGTERM }, 143},
		"SIGINT":               {func(s *script) { s.signals <- syscall.SIGINT }, 130},
		"SIGTERM to the guard": {func(s *script) { s.guard.cmd.Process.Signal(syscall.SIGTERM) }, 143},
		"SIGHUP":               {func(s *script) { s.signals <- syscall.SIGHUP }, 0},
	} {
		s := newScript(t, "trap 'exit 0' HUP INT TERM; "+awaitSignal)
		s.Hold = rollingHold(time.Hour)
		s.TTL = time.Hour
		s.Started = func(int) {
			s.await("ready")
			c.stop(s)
		}
		exit, err := s.guard.Run(s.Job)
		isStopped := c.status != 0
		if err != nil || exit.Status != c.status || exit.Stopped != isStopped || (exit.Err() != nil) != isStopped {
			t.Errorf("%s: %+v, %v; want status %d", name, exit, err, c.status)
		}
	}
}

// Unless doozer is stopping, the guard says once which programs it stops, why, and how to keep them.
func TestStopIsAnnounced(t *testing.T) {
	t.Parallel()
	tests := make(map[string]func(*testing.T))
	for name, c := range map[string]struct {
		end    string
		change func(*Command)
		want   string
	}{
		"timeout":  {"exit 124", func(*Command) {}, "status 124; to keep a program, start it with setsid"},
		"no grace": {"exit 141", func(c *Command) { c.Grace = 0 }, "status 141; to keep a program, start it with setsid"},
		"failure":  {"exit 1", func(c *Command) { c.EndAfterFailure = true }, "status 1; to keep a program, start it with setsid"},
		"clean":    {"exit 0", func(c *Command) { c.Clean = true }, "status 0; to keep a program, start it outside of doozer"},
		"success":  {"exit 0", func(c *Command) { c.EndAfterFailure = true }, ""},
	} {
		tests[name] = func(t *testing.T) {
			s := newScript(t, "sleep 100 & echo $! >pid; until grep -q sleep /proc/$!/comm; do :; done; "+c.end)
			c.change(&s.Command)
			var got, want string
			s.guard.warn = func(text string) { got += text }
			outlived := s.run()
			if c.want != "" {
				want = fmt.Sprintf("stopping process %d (sleep), because sh exited with %s", s.program(), c.want)
			}
			if got != want || outlived != (want == "") {
				t.Errorf("outlived %t, warnings %q; want %q", outlived, got, want)
			}
		}
	}
	together(t, tests)
}
