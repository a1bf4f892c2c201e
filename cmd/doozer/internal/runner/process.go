package runner

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// The system calls in this file are the same on all Unix systems. Only Linux can also
// find a command's orphans, and kill a command whose guard has exited.

// exitOf returns the Exit of a process that has exited or was killed.
func exitOf(ws unix.WaitStatus) Exit {
	if ws.Signaled() {
		return Exit{Status: 128 + int(ws.Signal()), Signal: ws.Signal()}
	}
	return Exit{Status: ws.ExitStatus()}
}

// sendSignal sends sig to a process, or to a group if pid is negative. After SIGTERM it also
// sends SIGCONT, because a stopped process can't react to SIGTERM.
func sendSignal(pid int, sig syscall.Signal) {
	syscall.Kill(pid, sig)
	if sig == syscall.SIGTERM {
		syscall.Kill(pid, syscall.SIGCONT)
	}
}

// groupOf returns the process group of a process, or 0 if it is gone. A negative pid is a group.
func groupOf(pid int) int {
	if pid < 0 {
		return -pid
	}
	group, err := unix.Getpgid(pid)
	if err != nil {
		return 0
	}
	return group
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

// isForeground reports whether stdin is a terminal that has this process in its
// foreground.
func isForeground(stdin any) bool {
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

// ReapAsInit collects exited processes until ctx is done, if doozer is the first process of a
// container. It then inherits the orphans of health checks and of 'docker exec', which would
// remain as zombies. It may collect a guard too, whose status is not needed.
func ReapAsInit(ctx context.Context) {
	if os.Getpid() != 1 {
		return
	}
	exited, stop := Signals(syscall.SIGCHLD)
	defer stop()
	for {
		if pid, _ := unix.Wait4(-1, nil, unix.WNOHANG, nil); pid > 0 {
			continue
		}
		select {
		case <-exited:
		case <-ctx.Done():
			return
		}
	}
}
