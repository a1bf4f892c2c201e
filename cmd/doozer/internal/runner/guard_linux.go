package runner

import (
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// ownProgram returns a path of the running program that is valid even if its file
// was replaced.
func ownProgram() string { return "/proc/self/exe" }

// adoptOrphans makes this process the parent of its orphaned descendants, so that
// it can find and kill them.
func adoptOrphans() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// lockThread ties the calling goroutine to its thread.
func lockThread() { runtime.LockOSThread() }

// childAttr gives the command its own process group, and makes the kernel kill it
// when the guard exits.
func childAttr(foreground bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL, Foreground: foreground, Ctty: 0}
}

// reap waits for the process pid, and reaps orphans in the meantime. If a
// foreground command is stopped from the terminal, reap continues it: doozer itself
// keeps running, so the shell would not notice the stop, and the lock would be
// lost.
func reap(pid int, foreground bool) Exit {
	for {
		var ws unix.WaitStatus
		got, err := unix.Wait4(-1, &ws, unix.WUNTRACED, nil)
		switch {
		case err == unix.EINTR:
		case err != nil:
			return Exit{Status: cli.StatusError}
		case got != pid:
		case ws.Stopped():
			if foreground && ws.StopSignal() == unix.SIGTSTP {
				syscall.Kill(-pid, syscall.SIGCONT)
			}
		case ws.Signaled():
			return Exit{Status: 128 + int(ws.Signal()), Signal: ws.Signal()}
		case ws.Exited():
			return Exit{Status: ws.ExitStatus()}
		}
	}
}

// endDescendants kills all children except spared, including orphaned descendants,
// until all have exited. It gives up after cli.ChildGrace, because a process in
// uninterruptible sleep exits only when it wakes up.
func endDescendants(spared []int) {
	for began := time.Now(); time.Since(began) < cli.ChildGrace; {
		rest := slices.DeleteFunc(children(), func(pid int) bool { return slices.Contains(spared, pid) })
		if len(rest) == 0 {
			return
		}
		for _, pid := range rest {
			syscall.Kill(pid, syscall.SIGKILL)
		}
		var ws unix.WaitStatus
		got, _ := unix.Wait4(-1, &ws, unix.WNOHANG, nil)
		if got == 0 {
			time.Sleep(time.Millisecond)
		}
	}
}

// children returns the process ids of this process's children.
func children() (pids []int) {
	tasks, _ := os.ReadDir("/proc/self/task")
	for _, t := range tasks {
		text, _ := os.ReadFile("/proc/self/task/" + t.Name() + "/children")
		for _, f := range strings.Fields(string(text)) {
			if pid, err := strconv.Atoi(f); err == nil {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// foreground reports whether stdin is a terminal that has this process in its
// foreground.
func foreground(stdin any) bool {
	f, ok := stdin.(*os.File)
	if !ok {
		return false
	}
	pgrp, err := unix.IoctlGetInt(int(f.Fd()), unix.TIOCGPGRP)
	return err == nil && pgrp == unix.Getpgrp()
}

// retakeTerminal puts this process's group back into the foreground of the
// terminal.
func retakeTerminal(stdin any) {
	if f, ok := stdin.(*os.File); ok {
		signal.Ignore(syscall.SIGTTOU) // sent to a background process by the next line
		_ = unix.IoctlSetPointerInt(int(f.Fd()), unix.TIOCSPGRP, unix.Getpgrp())
	}
}
