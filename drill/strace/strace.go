// Package strace (internal to doozer) injects faults into the system calls of a running
// process.
package strace

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// ErrUnavailable means that strace is missing or can't attach to the process.
var ErrUnavailable = errors.New("can't inject faults into system calls")

// Hang is a delay that outlasts every test. Older versions of strace accept at most
// 2³¹ microseconds.
const Hang = 30 * time.Minute

// SlowSyncs returns the fault that delays every fsync and fdatasync.
func SlowSyncs(by time.Duration) string {
	return fmt.Sprintf("fsync,fdatasync:delay_enter=%d", by.Microseconds())
}

// Inject injects a fault into a process until undo is called or the process exits.
// fault has the format of strace's --inject option, such as "fdatasync:error=EIO". If
// files are given, as absolute paths, only calls on them are affected.
//
// undo lets delayed calls continue at once. It may be called more than once.
func Inject(pid int, fault string, files ...string) (undo func(), err error) {
	calls, _, _ := strings.Cut(fault, ":")
	args := []string{"-f", "-p", strconv.Itoa(pid), "-e", "trace=" + calls, "-e", "inject=" + fault}
	for _, file := range files {
		resolved, err := filepath.EvalSymlinks(file)
		if err != nil {
			return nil, fmt.Errorf("strace: %w", err)
		}
		args = append(args, "-P", resolved)
	}
	cmd := exec.Command("strace", args...)
	cmd.SysProcAttr = sysProcAttr()
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return nil, fmt.Errorf("strace: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	first, _ := bufio.NewReader(stderr).ReadString('\n') // empty if strace has exited
	var running sync.WaitGroup
	running.Go(func() {
		_, _ = io.Copy(io.Discard, stderr)
		_ = cmd.Wait() // strace was killed: its status has no meaning
	})
	undo = func() {
		cmd.Process.Kill()
		running.Wait()
	}
	if !strings.Contains(first, "attached") {
		undo()
		return nil, fmt.Errorf("%w: strace printed %q", ErrUnavailable, strings.TrimSpace(first))
	}
	return undo, nil
}

// Probe checks that Inject works on this machine. The error says what to do if not.
//
// It attaches to a process, as Inject does, because some systems let strace trace only
// its own children. Ubuntu is one of them.
func Probe() error {
	if _, err := exec.LookPath("strace"); err != nil {
		return errors.New("strace is not installed: install it (Debian: apt install strace)")
	}
	target := exec.Command("sleep", "60")
	if err := target.Start(); err != nil {
		return fmt.Errorf("start a process for strace: %w", err)
	}
	defer func() {
		target.Process.Kill()
		_ = target.Wait() // it was killed
	}()
	undo, err := Inject(target.Process.Pid, SlowSyncs(Hang))
	if err != nil {
		return errors.New("strace can't attach to processes: " +
			"run as root, or allow ptrace (sysctl kernel.yama.ptrace_scope=0)")
	}
	undo()
	return nil
}
