package runner

import (
	"fmt"
	"os"
	"path/filepath"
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

// awaitWitness waits until the script is ready, and its guard has a witness.
func (s *script) awaitWitness() {
	s.await("ready")
	until(func() bool { return len(childrenOf(strconv.Itoa(s.guard.cmd.Process.Pid))) == 2 })
}

// signalUnseen sends a signal while the guard is suspended, as on a busy machine. The guard
// goes on when the script has started its program.
func (s *script) signalUnseen(pid int, sig syscall.Signal) {
	guard := s.guard.cmd.Process.Pid
	s.awaitWitness()
	syscall.Kill(guard, syscall.SIGSTOP)
	until(func() bool { return statField(guard, 3) == "T" })
	syscall.Kill(pid, sig)
	s.program()
	syscall.Kill(guard, syscall.SIGCONT)
}

func until(ok func() bool) {
	for !ok() {
		time.Sleep(time.Millisecond)
	}
}

// together runs subtests all at once, because they mostly wait for quietWait.
func together(t *testing.T, tests map[string]func(*testing.T)) {
	done := make(chan bool)
	for name, test := range tests {
		go func() { done <- t.Run(name, test) }()
	}
	for range tests {
		<-done
	}
}

// A trap may start a daemon before the guard has noticed the signal.
func TestTrapOutrunsGuard(t *testing.T) {
	t.Parallel()
	need.Program(t, "setsid")
	tests := make(map[string]func(*testing.T))
	for _, c := range []struct {
		name, program string
		signal        syscall.Signal
		outlives      bool
	}{
		{"nohup", "nohup sleep 100", syscall.SIGTERM, true},
		{"late nohup", "(sleep 0.2; exec nohup sleep 100)", syscall.SIGINT, true},
		{"late setsid", "(sleep 0.2; exec setsid sleep 100)", syscall.SIGINT, true},
		{"unharmed by the signal", "sleep 100", syscall.SIGTERM, true},
		{"may be a server that ignores Ctrl-C", "sleep 100", syscall.SIGINT, false},
	} {
		tests[c.name] = func(t *testing.T) {
			s := newScript(t, "trap '"+c.program+" & echo $! >pid; exit 1' INT TERM; "+awaitSignal)
			s.Grace = time.Millisecond // must not end a program that may become a daemon
			if !c.outlives {
				s.guard.warn = func(string) {}
			}
			s.Started = func(pid int) { s.signalUnseen(-pid, c.signal) }
			if got := s.run(); got != c.outlives {
				t.Errorf("the program has outlived the script: %t", got)
			}
		}
	}
	tests["only the shell gets the signal"] = func(t *testing.T) {
		s := newScript(t, "trap 'nohup sleep 100 & echo $! >pid; trap - TERM; kill $$' TERM; "+awaitSignal)
		s.Started = func(pid int) { s.signalUnseen(pid, syscall.SIGTERM) }
		if !s.run() {
			t.Error("the daemon was killed")
		}
	}
	together(t, tests)
}

// reloading starts a program that survives SIGHUP, and ignores Ctrl-C.
const reloading = `sh -c 'trap : HUP; echo $$ >pid; while :; do sleep 0.1; done' & `

// A script that exits soon after a signal may have run a slow trap, whatever its status.
func TestExitAfterSignal(t *testing.T) {
	t.Parallel()
	tests := make(map[string]func(*testing.T))
	for _, c := range []struct {
		name, then string
		signal     syscall.Signal
	}{
		{"success", "sleep 2; exit 0", syscall.SIGHUP},
		{"failure", "sleep 2; exit 1", syscall.SIGHUP},
		{"no further work", "exit 0", syscall.SIGHUP},
		{"Ctrl-C", "sleep 2; exit 0", syscall.SIGINT},
	} {
		tests[c.name] = func(t *testing.T) {
			s := newScript(t, "trap : HUP INT; "+reloading+"echo >ready; wait; "+c.then)
			s.guard.warn = func(string) { syscall.Kill(s.program(), syscall.SIGKILL) }
			s.Started = func(pid int) {
				s.await("ready")
				s.program()
				until(func() bool { return sleeps(pid) })
				s.signals <- c.signal
			}
			if s.run() {
				t.Error("the program has outlived the script")
			}
		}
	}
	together(t, tests)
}

// An interactive shell goes on after Ctrl-C, so its later exit is normal.
func TestInterruptAtPrompt(t *testing.T) {
	t.Parallel()
	s := newScript(t, "trap : INT; "+reloading+"trap '' TSTP QUIT; echo >ready; wait; sleep 1; exit 130")
	s.Started = func(pid int) {
		s.await("ready")
		s.program()
		until(func() bool { return sleeps(pid) })
		s.signals <- syscall.SIGINT
	}
	if !s.run() {
		t.Error("the daemon was killed")
	}
}

// stubborn starts a program that only SIGKILL ends.
const stubborn = `sh -c 'trap "" TERM; echo $$ >pid; exec sleep 100' & `

const noGrace = -1

// TestGraceOfPrograms checks when the programs of an ended command get SIGKILL.
func TestGraceOfPrograms(t *testing.T) {
	t.Parallel()
	need.Program(t, "setsid")
	together(t, map[string]func(*testing.T){
		"crash":                   func(t *testing.T) { testCrash(t, time.Second) },
		"crash without a grace":   func(t *testing.T) { testCrash(t, noGrace) },
		"reload":                  testReload,
		"SIGTERM without a grace": func(t *testing.T) { testLongShutdown(t, syscall.SIGTERM) },
		"SIGHUP without a grace":  func(t *testing.T) { testLongShutdown(t, syscall.SIGHUP) },
		"SIGPIPE in a trap":       testBrokenTrap,
		"new workers":             testNewWorkers,
	})
}

// The workers of a server that has crashed may ignore SIGTERM. They must not keep the Hold.
func testCrash(t *testing.T, grace time.Duration) {
	s := newScript(t, "setsid sh -c 'echo $$ >daemon; exec sleep 100' & "+stubborn+awaitSignal)
	s.guard.warn = func(text string) {
		if !strings.Contains(text, "SIGKILL follows") {
			t.Error("warning:", text)
		}
		s.signals <- syscall.SIGTERM // must not cancel the limit
	}
	s.Grace = grace
	var daemon int
	s.Started = func(pid int) {
		s.program()
		daemon, _ = strconv.Atoi(s.await("daemon"))
		syscall.Kill(pid, syscall.SIGKILL)
	}
	began := time.Now()
	if s.run() || time.Since(began) > time.Minute {
		t.Error("the worker was not killed")
	}
	if daemon == 0 || syscall.Kill(daemon, syscall.SIGKILL) != nil {
		t.Error("the daemon was killed")
	}
}

// A reload ends a plain script, but not its server. The grace must not begin.
func testReload(t *testing.T) {
	s := newScript(t, reloading+awaitSignal)
	s.Grace = time.Millisecond
	survived := false
	s.guard.warn = func(string) { survived = syscall.Kill(s.program(), syscall.SIGKILL) == nil }
	s.Started = func(int) {
		s.program()
		s.signals <- syscall.SIGHUP
	}
	if s.run() || !survived {
		t.Error("the guard has not waited for the server")
	}
}

// onTerm returns the start of a server that runs trap at SIGTERM.
func onTerm(trap string) string {
	return `sh -c 'trap "` + trap + `" TERM; echo $$ >pid; for i in $(seq 1000); do sleep 0.1; done' & `
}

// newSlowScript returns a script without a grace, whose server needs more than crashGrace
// to shut down. The test fails unless the server finishes.
func newSlowScript(t *testing.T, then string) *script {
	shutdown := fmt.Sprintf("sleep %.0f; echo >stopped; exit", crashGrace.Seconds()+1)
	s := newScript(t, onTerm(shutdown)+then)
	s.guard.warn = func(string) {}
	s.Grace = noGrace
	t.Cleanup(func() {
		if _, err := os.Stat(filepath.Join(s.dir, "stopped")); err != nil {
			t.Error("the shutdown was cut short")
		}
	})
	return s
}

// Somebody who signals only the script has caused no crash.
func testLongShutdown(t *testing.T, sig syscall.Signal) {
	s := newSlowScript(t, awaitSignal)
	s.Started = func(pid int) {
		s.program()
		syscall.Kill(pid, sig)
	}
	s.run()
}

// SIGTERM to a whole pipeline also ends the reader of a trap's output.
func testBrokenTrap(t *testing.T) {
	s := newSlowScript(t, "trap 'kill -PIPE $$' TERM; "+awaitSignal)
	s.Started = func(int) {
		s.program()
		s.await("ready")
		s.signals <- syscall.SIGTERM
	}
	s.run()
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
		hold := &endingHold{}
		lost := make(chan struct{})
		s.Hold = hold
		s.TTL = time.Hour
		if order == "Lost" {
			s.Lost = lost
		} else {
			s.Stop = lost
		}
		s.Started = func(int) {
			s.program()
			hold.ended = true
			close(lost)
		}
		if s.run() {
			t.Errorf("%s: the program has outlived the script", order)
		}
	}
}

type endingHold struct{ ended bool }

func (h *endingHold) Deadline() time.Duration {
	if h.ended {
		return 0
	}
	return rolling(time.Hour).Deadline()
}

// The warning about a program names a way to end the wait. test/lockcheck tries it on a
// terminal.
func TestQuitEndsTheWait(t *testing.T) {
	t.Parallel()
	s := newScript(t, stubborn+awaitSignal)
	var warning string
	s.guard.warn = func(text string) {
		warning = text
		s.signals <- syscall.SIGQUIT
	}
	s.Started = func(int) {
		s.program()
		s.signals <- syscall.SIGINT
	}
	began := time.Now()
	if s.run() || time.Since(began) > time.Minute || !strings.Contains(warning, "SIGQUIT") {
		t.Errorf("the program was not killed after the warning %q", warning)
	}
}
