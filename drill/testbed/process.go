package testbed

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Process is a running or exited program. On Linux, it is killed when the process
// that started it exits.
type Process struct {
	cmd      *exec.Cmd
	done     chan struct{} // closed after Wait has returned
	exitTime time.Time     // set before done is closed
	// expected is set when the test stops the process or waits for its exit.
	expected atomic.Bool
}

// StartProcess starts bin and appends its output to the log file.
func StartProcess(logPath, bin string, args ...string) (*Process, error) {
	return startProcess(bin, args, logPath, nil)
}

// startProcess starts bin and appends its output to the log file. If onExit is not
// nil, it is called after the process exits and before done is closed.
func startProcess(bin string, args []string, logPath string, onExit func()) (*Process, error) {
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	fmt.Fprintf(log, "--- %s %s\n", bin, strings.Join(args, " "))
	cmd := exec.Command(bin, args...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = sysProcAttr()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, done: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // the result is in cmd.ProcessState
		p.exitTime = time.Now()
		if onExit != nil {
			onExit()
		}
		close(p.done)
	}()
	return p, nil
}

// Running reports whether the process is running. A stopped process is running.
func (p *Process) Running() bool { return !sleep.IsClosed(p.done) }

// unexpectedExit describes an exit that the test did not cause, or returns "". A
// process killed from outside logs nothing, so without this report it would look
// like a hang.
func (p *Process) unexpectedExit() string {
	if p.Running() || p.expected.Load() {
		return ""
	}
	return fmt.Sprintf("%v at %s", p.cmd.ProcessState, p.exitTime.UTC().Format("15:04:05.000"))
}

// Signal sends s to the process. It returns nil if the process has exited.
func (p *Process) Signal(s syscall.Signal) error {
	if (s == syscall.SIGKILL || s == syscall.SIGTERM) && p.Running() {
		p.expected.Store(true)
	}
	err := p.cmd.Process.Signal(s)
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// Kill kills the process with SIGKILL, even if it is stopped, and waits until it
// exits.
func (p *Process) Kill() {
	_ = p.Signal(syscall.SIGKILL)
	<-p.done
}

// Pid returns the process ID, or 0 if the process is not running. p may be nil.
func (p *Process) Pid() int {
	if p == nil || !p.Running() {
		return 0
	}
	return p.cmd.Process.Pid
}

// exitStatus waits until the process exits and returns its status, or -1 if a
// signal killed it.
func (p *Process) exitStatus() int {
	<-p.done
	return p.cmd.ProcessState.ExitCode()
}

// RSS returns the resident memory in bytes, from /proc.
func (p *Process) RSS() (int64, error) { return p.memory("VmRSS:") }

// memory returns a size in the status of the process, in bytes.
func (p *Process) memory(field string) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) == 3 && f[0] == field {
			kb, err := strconv.ParseInt(f[1], 10, 64)
			return kb << 10, err
		}
	}
	return 0, errors.New("the status has no line " + field)
}

// RunOnce runs the cluster's program with args until it exits, and kills it after
// StartLimit. It returns the exit status, or -1 if a signal killed the program, and
// the output.
func (c *Cluster) RunOnce(args []string, logPath string) (status int, out string, err error) {
	p, err := startProcess(c.bin, args, logPath, nil)
	if err != nil {
		return 0, "", err
	}
	select {
	case <-p.done:
	case <-time.After(StartLimit):
		p.Kill()
	}
	b, err := os.ReadFile(logPath)
	if err != nil {
		return 0, "", err
	}
	_, out, _ = strings.Cut(string(b), "\n")
	return p.exitStatus(), out, nil
}
