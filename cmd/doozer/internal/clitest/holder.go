package clitest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Holder is a real doozer process that runs a command under a lock.
type Holder struct {
	Cmd    *exec.Cmd
	Stderr bytes.Buffer // read it only after doozer has exited
	exited chan struct{}
}

// StartHolder starts doozer with lockChild as its command. The default --timeout is
// so long that only a hang exceeds it.
func StartHolder(t *testing.T, target, file, how string, args ...string) *Holder {
	t.Helper()
	h := &Holder{exited: make(chan struct{})}
	// Only the command gets the variables that make the test binary act as
	// lockChild.
	args = append(args, "--", "env", "DOOZER_TEST_CHILD="+file, "DOOZER_TEST_HOW="+how, os.Args[0])
	h.Cmd = Command(t, append([]string{"-a", target, "--timeout", Patience.String()}, args...)...)
	h.Cmd.Stderr = &h.Stderr
	if err := h.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = h.Cmd.Wait() // Status reports the result
		close(h.exited)
	}()
	t.Cleanup(func() {
		h.Cmd.Process.Signal(syscall.SIGCONT)
		h.Cmd.Process.Kill()
		<-h.exited
	})
	return h
}

// String describes a holder in a test failure. It also stops the holder.
func (h *Holder) String() string {
	h.Signal(syscall.SIGQUIT)
	select {
	case <-h.exited:
	case <-time.After(Patience):
		return "still running"
	}
	return fmt.Sprintf("%v: %s", h.Cmd.ProcessState, &h.Stderr)
}

// Signal sends a signal to doozer.
func (h *Holder) Signal(s syscall.Signal) { _ = h.Cmd.Process.Signal(s) }

// Status waits until doozer exits, and returns its exit status.
func (h *Holder) Status(t *testing.T) int {
	t.Helper()
	select {
	case <-h.exited:
	case <-time.After(Patience):
		t.Fatalf("doozer did not exit; stderr %q", &h.Stderr)
	}
	return h.Cmd.ProcessState.ExitCode()
}

// HasExited reports whether doozer has exited.
func (h *Holder) HasExited() bool { return sleep.IsClosed(h.exited) }

// AwaitLog waits until the commands that log to file.log have logged word n times,
// and returns the log. It fails if a holder in who exits first.
func AwaitLog(t *testing.T, file string, word string, n int, who ...*Holder) []string {
	t.Helper()
	state, ok := testbed.Poll(2*Patience, func() (bool, string) {
		over := slices.ContainsFunc(who, (*Holder).HasExited)
		text, _ := os.ReadFile(file + ".log")
		if strings.Contains(string(text), "overlap") {
			t.Fatalf("two commands ran at the same time:\n%s", text)
		}
		return over || strings.Count(string(text), word+" ") >= n, string(text)
	})
	if !ok || strings.Count(state, word+" ") < n {
		t.Fatalf("log does not have %q %d times:\n%s%v", word, n, state, who)
	}
	return strings.Split(strings.TrimSpace(state), "\n")
}

// lockChild is the command that tests run under locks. It takes a kernel lock on a
// file. The lock lasts exactly as long as the command and its child. If the file is
// already locked, two commands run at the same time.
//
// lockChild logs its events to path.log, or to path-N.log in slot N of run. If how
// is "deaf", it ignores SIGTERM. If how is "fork", it leaves behind a child in a
// separate session.
func lockChild(path, how string) int {
	if slot := os.Getenv("DOOZER_RUN_SLOT"); slot != "" {
		path += "-" + slot
	}
	log, err := os.OpenFile(path+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o666)
	if err != nil {
		return 1
	}
	token := os.Getenv("DOOZER_LOCK_TOKEN")
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o666)
	if err != nil {
		return 1
	}
	if syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		fmt.Fprintln(log, "overlap", token)
		return 1
	}
	terms := make(chan os.Signal, 1)
	signal.Notify(terms, syscall.SIGTERM)
	if how == "fork" {
		cmd := exec.Command("sleep", "1000")
		cmd.ExtraFiles = []*os.File{file}
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := cmd.Start(); err != nil {
			return 1
		}
	}
	fmt.Fprintln(log, "begin", token)
	for range terms {
		fmt.Fprintln(log, "term", token)
		if how != "deaf" {
			return 7
		}
	}
	return 0
}
