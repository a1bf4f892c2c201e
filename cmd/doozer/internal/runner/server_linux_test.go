package runner

import (
	"encoding/gob"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/sys/bootclock"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// serverFiles are a server, and programs that start their arguments. The server's worker has no
// handler for SIGTERM, and runs the job. The job ends only after the server has got a signal.
var serverFiles = map[string]string{
	"server": `#!/usr/bin/perl
		sub note { open my $f, '>>', 'log'; print $f "@_\n" }
		$SIG{INT} = 'IGNORE';
		$SIG{TERM} = 'DEFAULT';
		my $worker = fork or do { system 'sh', 'job'; exit };
		$SIG{$_} = sub { note $_[0] } for qw(TERM INT);
		open my $f, '>', 'pid'; print $f "$$\n"; close $f;
		waitpid $worker, 0;
		note "status $?"`,
	"job": `trap 'echo job is aborted >>log; exit' TERM
		until [ -s pid ]; do sleep 0.01; done; echo $PPID >ready
		until [ -s log ]; do sleep 0.01; done; sleep 0.5; echo job is done >>log`,
	"plain":    "#!/bin/sh\n\"$@\"; exit",
	"traps":    "#!/bin/sh\ntrap : TERM; \"$@\"; exit",
	"loops":    "#!/usr/bin/env bash\ntrap : INT; while :; do \"$@\"; set -- sleep 1000; done",
	"dies":     "#!/usr/bin/perl\nsystem @ARGV",
	"ignores":  "#!/usr/bin/perl\n$SIG{TERM} = 'IGNORE'; system @ARGV",
	"blocks":   "#!/usr/bin/perl\nuse POSIX; my $p = fork or exec @ARGV; sigprocmask SIG_BLOCK, POSIX::SigSet->new(SIGTERM); waitpid $p, 0",
	"forwards": "#!/usr/bin/perl\nmy $p = fork or exec @ARGV; $SIG{TERM} = sub { kill TERM => $p }; waitpid $p, 0",
	"waits":    "#!/usr/bin/perl\n$SIG{TERM} = sub { system 'echo TERM >>log' }; my $p = fork or exec @ARGV; waitpid $p, 0",
	"reads":    "#!/usr/bin/perl\nmy $p = open my $f, '-|', @ARGV; $SIG{TERM} = sub { kill TERM => $p }; 1 while <$f>",
}

// newServer returns a command that is stopped when it is ready and prepare has returned. If it
// waits for SIGKILL, it logs no end.
func newServer(t *testing.T, command string, prepare func(*script)) *script {
	need.Program(t, "/usr/bin/perl")
	need.Program(t, "bash")
	s := newScript(t, "PATH=$DIR:$PATH; exec "+command)
	for name, text := range serverFiles {
		syscall.ForkLock.RLock() // a child that inherits the open file would make it busy
		err := os.WriteFile(filepath.Join(s.dir, name), []byte(text+"\n"), 0o777)
		syscall.ForkLock.RUnlock()
		if err != nil {
			t.Fatal(err)
		}
	}
	s.IsServer = true
	s.guard.warn = func(string) {}
	stop := make(chan struct{})
	s.Stop = stop
	s.Started = func(int) {
		s.awaitProbe()
		s.hideListsIfAsked()
		if prepare != nil {
			prepare(s)
		}
		close(stop)
	}
	return s
}

// expect runs the command, and compares its log with want.
func (s *script) expect(want string) Exit {
	s.t.Helper()
	exit, err := s.guard.Run(s.Job)
	log, _ := os.ReadFile(filepath.Join(s.dir, "log"))
	if got := strings.ReplaceAll(strings.TrimSpace(string(log)), "\n", ", "); err != nil || got != want {
		s.t.Errorf("log %q, %v; want %q", got, err, want)
	}
	return exit
}

const orderlyEnd = "TERM, job is done, status 0"

// However a server is started, it gets one SIGTERM, and its worker none.
func TestServerStopsItsWorkers(t *testing.T) {
	t.Parallel()
	tests := make(map[string]func(*testing.T))
	for _, command := range []string{
		"server", "plain server", "traps server", "traps traps server", "sh -c 'server | cat'",
		"dies server", "dies dies server", "ignores server", "forwards server", "forwards plain server",
		"forwards traps server", "forwards forwards traps server", "reads plain server", "dies traps server", "blocks server",
	} {
		tests[command] = func(t *testing.T) { newServer(t, command, nil).expect(orderlyEnd) }
	}
	tests["SIGTERM to the group during the stop"] = func(t *testing.T) {
		const leaves = `perl -e '$SIG{TERM} = sub { $SIG{TERM} = "IGNORE"; kill TERM => 0; sleep 1; exit }; ` +
			`fork or exec @ARGV; sleep 1000' `
		const counts = `perl -e '$SIG{TERM} = sub { system "echo TERM >>log"; $n = 3 }; system "echo >ready"; ` +
			`sleep 1 until $n; sleep 1 while $n--'`
		newServer(t, leaves+counts, nil).expect("TERM")
	}
	tests["suspended worker"] = func(t *testing.T) {
		newServer(t, "server", func(s *script) {
			worker, _ := strconv.Atoi(s.await("ready"))
			syscall.Kill(worker, syscall.SIGSTOP)
		}).expect(orderlyEnd)
	}
	tests["launcher that only waits"] = func(t *testing.T) {
		s := newServer(t, "waits sh -c 'echo >ready; exec sleep 1000'", nil)
		s.Grace = 10 * time.Second
		if exit := s.expect("TERM"); exit.Signal != 0 {
			t.Errorf("%+v, want no SIGKILL", exit)
		}
	}
	tests["a job in a shell"] = func(t *testing.T) {
		newServer(t, "waits sh -c 'echo >ready; until [ -s log ]; do sleep 0.01; done; sleep 0.5; echo job is done >>log'", nil).
			expect("TERM, job is done")
	}
	together(t, tests)
}

// Without a grace, a server that only waits for its workers must not run forever. The test takes the
// place of the guard, so that it can choose the time.
func TestWorkersWithoutGrace(t *testing.T) {
	t.Parallel()
	s := newServer(t, "waits sh -c 'echo $$ >pid; exec sleep 1000'", nil)
	s.Grace = noGrace
	gp := &guardProcess{reports: gob.NewEncoder(io.Discard)}
	o := &startOrder{Command: s.Command, Forever: true}
	o.Env = append(os.Environ(), s.Env...)
	gp.begin(order{Start: o})
	if gp.pid == 0 {
		t.Fatal("the server has not started")
	}
	defer gp.signalGroup(syscall.SIGKILL)
	worker := s.program()

	before := bootclock.Now()
	gp.signal(syscall.SIGTERM)
	s.await("log")
	gp.advance(before + workerWait - time.Second)
	if gp.gotTerm[worker] {
		t.Error("the worker has got SIGTERM early")
	}
	gp.advance(bootclock.Now() + workerWait)
	poll.Until(t, "the server exits", func() bool { return isZombie(gp.pid) })
	if gp.killAt != never {
		t.Errorf("SIGKILL is due at %v", gp.killAt)
	}
}

// The next holder may start soon after a loss, so all processes get SIGTERM, also during a stop.
func TestLossStopsWorkers(t *testing.T) {
	t.Parallel()
	for _, orders := range [][]order{{{Lost: true}}, {{Stop: true}, {Lost: true}}, {{Stop: true, Interrupt: true}, {Lost: true}}} {
		s := newServer(t, "server", func(s *script) {
			for _, o := range orders {
				s.guard.sendOrder(o)
			}
		})
		s.Hold = rollingHold(time.Hour)
		s.TTL = time.Hour
		endless := "trap 'echo >aborted; exit' TERM; until [ -s pid ]; do sleep 0.01; done; " + awaitSignal
		if err := os.WriteFile(filepath.Join(s.dir, "job"), []byte(endless), 0o666); err != nil {
			t.Fatal(err)
		}
		if exit, err := s.guard.Run(s.Job); err != nil || !exit.Lost || !s.wrote("aborted") {
			t.Errorf("%+v: %+v, %v; want SIGTERM for the job", orders, exit, err)
		}
	}
}

// A server gets the SIGINT that has stopped doozer. SIGTERM follows if that doesn't end it.
func TestInterruptedServer(t *testing.T) {
	t.Parallel()
	interrupted := func(t *testing.T, command string) *script {
		s := newServer(t, command, nil)
		s.guard.isInterrupted = func() bool { return true }
		return s
	}
	together(t, map[string]func(*testing.T){
		"server": func(t *testing.T) {
			if exit := interrupted(t, "dies server").expect("INT, job is done, status 0"); exit.Status != 130 {
				t.Errorf("%+v, want status 130", exit)
			}
		},
		"server behind a launcher that dies": func(t *testing.T) {
			interrupted(t, `perl -e 'fork or exec @ARGV; wait' server`).expect("INT, job is done, status 0")
		},
		"background server with a handler": func(t *testing.T) {
			s := interrupted(t, `bash -c 'sleep 1000 & nohup plain server & wait'`)
			s.Grace = time.Hour // sleep ignores SIGINT, and must not wait for half of this
			s.expect("INT, job is done, status 0")
		},
		"background server that goes on": func(t *testing.T) {
			const goesOn = `perl -e '$SIG{INT} = sub {}; $SIG{TERM} = sub { system "echo TERM >>log"; exit }; ` +
				`open my $f, ">ready"; print $f "\n"; close $f; sleep 1 while 1'`
			s := interrupted(t, `sh -c '"$@" & wait' sh `+goesOn)
			s.Grace = 6 * time.Second
			s.expect("TERM")
		},
		"script that goes on": func(t *testing.T) {
			s := interrupted(t, `loops sh -c 'trap "exit 0" INT; `+awaitSignal+`'`)
			s.Grace = 6 * time.Second
			if exit := s.expect(""); exit.Signal != syscall.SIGTERM {
				t.Errorf("%+v, want SIGTERM", exit)
			}
		},
		"background script": func(t *testing.T) {
			const deaf = `perl -e '$SIG{TERM} = sub { system "echo TERM >>log"; exit }; open my $f, ">ready"; print $f "\n"; close $f; sleep 1000'`
			interrupted(t, `sh -c '"$@" & wait' sh traps `+deaf).expect("TERM")
		},
		"suspended server": func(t *testing.T) {
			s := newServer(t, "server", func(s *script) { syscall.Kill(s.program(), syscall.SIGSTOP) })
			s.guard.isInterrupted = func() bool { return true }
			s.expect("INT, job is done, status 0")
		},
		"no server": func(t *testing.T) {
			s := interrupted(t, "sh -c '"+awaitSignal+"'")
			s.IsServer = false
			if exit := s.expect(""); exit.Signal != syscall.SIGTERM {
				t.Errorf("%+v, want SIGTERM", exit)
			}
		},
	})
}

// Only the first process gets the signals that control a server. A window's new size is no reason
// to stop what a command leaves behind.
func TestServerSignals(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGWINCH, syscall.SIGTTIN, syscall.SIGTTOU} {
		const worker = `sh -c 'trap "echo >>log" WINCH TTIN TTOU; echo $$ >pid; while :; do sleep 0.01; done' & `
		s := newScript(t, "trap 'sleep 0.2; exit 0' WINCH TTIN TTOU; "+worker+awaitSignal)
		s.guard.warn = func(string) {}
		s.IsServer = true
		s.Started = func(int) {
			s.await("ready")
			s.program()
			s.signals <- sig
		}
		if outlived := s.run(); s.wrote("log") || outlived != (sig == syscall.SIGWINCH) {
			t.Errorf("%v: the worker has got it: %t, and has outlived the server: %t", sig, s.wrote("log"), outlived)
		}
	}
}
