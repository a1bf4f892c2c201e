package environ

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// signalServer logs its start and its signals. At SIGTERM, it waits for its worker, which has no
// handler, and which ends when the file "finish" exists. At SIGINT and SIGWINCH, it exits with 0,
// unless the file "console" exists.
const signalServer = `
	sub note { open my $f, '>>', 'log'; print $f "@_\n" }
	my $worker = fork or do { select undef, undef, undef, 0.01 until -e 'finish'; exit };
	$SIG{$_} = sub { note $_[0] } for qw(TTIN TTOU USR1);
	$SIG{$_} = sub { note $_[0]; exit 0 unless -e 'console' } for qw(INT WINCH);
	$SIG{TERM} = sub { note 'TERM'; $stops = 1 };
	note "up$ENV{V}";
	select undef, undef, undef, 0.01 until $stops;
	waitpid $worker, 0;
	note "worker=$?"`

// A signalTrial is a real doozer that runs signalServer in a session of its own.
type signalTrial struct {
	*testing.T
	cluster *testbed.Cluster
	doozer  *exec.Cmd
}

// newSignalTrial starts a verb, on the terminal tty unless that is nil.
func newSignalTrial(t *testing.T, verb string, tty *os.File) *signalTrial {
	need.Program(t, "perl")
	need.Signals()
	s := &signalTrial{T: t, cluster: clitest.StartReal(t, 1)}
	s.setV("1")
	s.doozer = clitest.Command(t, append(strings.Fields("-a "+s.cluster.URI()+" "+verb), "--grace", "10m", "--", "perl", "-e", signalServer)...)
	s.doozer.Dir = t.TempDir()
	s.doozer.Env = append(os.Environ(), "V=1")
	s.doozer.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: tty != nil}
	if tty != nil {
		s.doozer.Stdin = tty
	}
	s.check(s.doozer.Start())
	t.Cleanup(func() {
		s.doozer.Process.Kill()
		s.doozer.Wait()
	})
	s.awaitLog("up1")
	return s
}

func (s *signalTrial) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *signalTrial) setV(value string) {
	_, err := s.cluster.Client().Set(s.Context(), "/env/V", []byte(value))
	s.check(err)
}

func (s *signalTrial) finishWorker() {
	s.check(os.WriteFile(filepath.Join(s.doozer.Dir, "finish"), nil, 0o666))
}

func (s *signalTrial) awaitLog(want string) {
	s.Helper()
	clitest.Until(s.cluster, want, func() (bool, string) {
		text, _ := os.ReadFile(filepath.Join(s.doozer.Dir, "log"))
		got := strings.Join(strings.Fields(string(text)), " ")
		return got == want, got
	})
}

// awaitEnd waits until doozer has exited with a status, and the log is complete.
func (s *signalTrial) awaitEnd(status int, log string) {
	s.Helper()
	clitest.Until(s.cluster, "doozer exits", func() (bool, string) {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_PID, s.doozer.Process.Pid, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
		return info.Signo != 0, fmt.Sprint(err)
	})
	if err := s.doozer.Wait(); s.doozer.ProcessState.ExitCode() != status {
		s.Errorf("%v, want status %d", err, status)
	}
	s.awaitLog(log)
}

// The verbs for servers pass on the same signals, and leave the workers to the server.
func TestSignalsOfServers(t *testing.T) {
	for _, c := range []struct {
		verb              string
		atTerm, atInt     int
		restartsAfterExit bool
	}{
		{"exec /env", 143, 130, false},
		{"elect a", 143, 130, false},
		{"registry join a host:1", 143, 130, false},
		{"run --count 1 --backoff 1h --max-backoff 1h a", 0, 0, true},
	} {
		t.Run(c.verb, func(t *testing.T) {
			t.Parallel()
			s := newSignalTrial(t, c.verb, nil)
			log := "up1"
			for _, name := range []string{"TTIN", "TTOU", "TERM"} {
				s.check(s.doozer.Process.Signal(unix.SignalNum("SIG" + name)))
				log += " " + name
				s.awaitLog(log)
			}
			s.finishWorker()
			s.awaitEnd(c.atTerm, log+" worker=0")

			s = newSignalTrial(t, c.verb, nil)
			s.check(s.doozer.Process.Signal(syscall.SIGINT))
			s.awaitEnd(c.atInt, "up1 INT")

			s = newSignalTrial(t, c.verb, nil)
			s.finishWorker()
			s.check(s.doozer.Process.Signal(syscall.SIGWINCH))
			s.awaitLog("up1 WINCH")
			if !c.restartsAfterExit {
				s.awaitEnd(0, "up1 WINCH")
			}
		})
	}
}

// A terminal sends SIGWINCH when its window gets a new size, which must not stop Apache.
func TestResizeIsNotPassedOn(t *testing.T) {
	t.Parallel()
	keyboard, tty := clitest.OpenTerminal(t)
	s := newSignalTrial(t, "run --count 1 a", tty)
	s.check(unix.IoctlSetWinsize(int(keyboard.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 30, Col: 90}))
	s.check(s.doozer.Process.Signal(syscall.SIGUSR1))
	s.awaitLog("up1 USR1")
	s.finishWorker()
	s.check(s.doozer.Process.Signal(syscall.SIGTERM))
	s.awaitEnd(0, "up1 USR1 TERM worker=0")
}

// A server that is asked to stop during a change has not failed because of it.
func TestSignalDuringAChange(t *testing.T) {
	const verb = "exec /env --settle 5s"
	const changed = "up1 TERM worker=0 up2"
	change := func(s *signalTrial) {
		s.setV("2")
		s.awaitLog("up1 TERM")
		s.finishWorker()
		s.awaitLog(changed)
	}
	t.Run("SIGWINCH", func(t *testing.T) {
		t.Parallel()
		s := newSignalTrial(t, verb, nil)
		change(s)
		s.check(s.doozer.Process.Signal(syscall.SIGWINCH))
		s.awaitEnd(0, changed+" WINCH")
	})
	t.Run("Ctrl-C after the restart", func(t *testing.T) {
		t.Parallel()
		keyboard, tty := clitest.OpenTerminal(t)
		s := newSignalTrial(t, verb, tty)
		change(s)
		s.typeCtrlC(keyboard)
		s.awaitEnd(0, changed+" INT")
	})
	t.Run("Ctrl-C before the restart", func(t *testing.T) {
		t.Parallel()
		keyboard, tty := clitest.OpenTerminal(t)
		s := newSignalTrial(t, verb, tty)
		s.setV("2")
		s.awaitLog("up1 TERM")
		s.typeCtrlC(keyboard)
		s.awaitEnd(143, "up1 TERM INT")
	})
	t.Run("Ctrl-C that the program has survived", func(t *testing.T) {
		t.Parallel()
		keyboard, tty := clitest.OpenTerminal(t)
		s := newSignalTrial(t, verb, tty)
		s.check(os.WriteFile(filepath.Join(s.doozer.Dir, "console"), nil, 0o666))
		probe := s.awaitProbe("")
		s.typeCtrlC(keyboard)
		s.awaitLog("up1 INT")
		s.awaitProbe(probe)
		s.setV("2")
		s.awaitLog("up1 INT TERM worker=2 up2")
	})
}

// awaitProbe returns the id of the process by which the guard notices Ctrl-C, once it differs
// from previous. Each Ctrl-C ends one.
func (s *signalTrial) awaitProbe(previous string) (pid string) {
	need.Program(s.T, "pgrep")
	clitest.Until(s.cluster, "the guard is ready", func() (bool, string) {
		out, err := exec.Command("pgrep", "--session", fmt.Sprint(s.doozer.Process.Pid), "--full", "doozer_probe").CombinedOutput()
		pid = string(out)
		return err == nil && pid != previous, pid
	})
	return pid
}

// typeCtrlC types Ctrl-C, as soon as the guard can notice that.
func (s *signalTrial) typeCtrlC(keyboard *os.File) {
	s.awaitProbe("")
	_, err := keyboard.WriteString("\x03")
	s.check(err)
}
