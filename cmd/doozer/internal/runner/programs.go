package runner

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/client/session"
)

// A signal ends the shell of a start script at once, while the server in it needs time
// to shut down. So after a signal, a command has ended only when all programs that ran
// at the time of the signal have exited, except daemons. A daemon that a trap starts
// later is not among them.

// interruption describes the latest signal that a command has got.
type interruption struct {
	signal syscall.Signal // 0 if there was none
	at     time.Duration
	// stopping is set if this signal or an earlier one was SIGTERM.
	stopping bool
	// programs holds the processes of the command at that time.
	programs []int
	// missed holds those of them that have not got the signal. They get SIGTERM when
	// their parent has exited, because the parent can no longer stop them.
	missed []int
}

// noteSignal records that the command's process group gets sig.
func (w *watchdog) noteSignal(sig syscall.Signal) {
	programs := descendants(w.pid, w.earlier)
	reached := func(pid int) bool {
		// timeout(1) has its own process group. A script runs 'server &' with
		// stdin from /dev/null, and makes it ignore Ctrl-C. A server in the foreground
		// may ignore a signal because it is already shutting down.
		deaf := ignores(pid, sig) && readsNull(pid)
		return groupOf(pid) == w.pid && !deaf
	}
	w.interrupted = interruption{
		signal:   sig,
		at:       session.BootTime(),
		stopping: w.interrupted.stopping || sig == syscall.SIGTERM,
		programs: programs,
		missed:   slices.DeleteFunc(slices.Clone(programs), reached),
	}
}

// noteExit decides whether a signal has ended the command's first process.
func (w *watchdog) noteExit() {
	in := &w.interrupted
	if in.stopping {
		return
	}
	if w.exitedAt-in.at > signalMemory {
		*in = interruption{} // the command has handled it, for example with a reload
	}
	diedAlone := w.exit.Signal != 0 && w.exit.Signal != in.signal
	if diedAlone && !w.start.Clean {
		w.noteSignal(w.exit.Signal)
		in.missed = slices.Clone(in.programs)
	}
}

// remaining returns the programs that the guard must wait for after the exit of the
// command's first process. Their descendants follow when they become orphans.
func (w *watchdog) remaining() []int {
	in := &w.interrupted
	// A process survives SIGKILL if it belongs to another user, or hangs in the kernel.
	// Waiting for it helps only as long as the Hold lasts.
	holds := !w.start.Forever && !w.lost
	if in.signal == 0 || w.killed && !holds {
		return nil
	}
	return slices.DeleteFunc(orphans(w.pid), func(pid int) bool {
		return !slices.Contains(in.programs, pid) || w.isDaemon(pid)
	})
}

// isDaemon reports whether a process was started with setsid, or with 'nohup ... &'.
// nohup does not protect a process from SIGTERM.
func (w *watchdog) isDaemon(pid int) bool {
	own, _ := unix.Getsid(0)
	if sid, err := unix.Getsid(pid); err == nil && sid != own {
		return true
	}
	// Some servers ignore SIGHUP by themselves, such as Redis.
	background := ignores(pid, syscall.SIGINT) || groupOf(pid) != w.pid
	return !w.interrupted.stopping && background && ignores(pid, syscall.SIGHUP)
}

// awaitsPrograms reports whether a program of the exited command still runs. It sends
// SIGTERM to those that the signal has missed.
func (w *watchdog) awaitsPrograms() bool {
	pids := w.remaining()
	if len(pids) == 0 {
		return false
	}
	if w.start.Clean && !w.ending {
		w.endWithin(w.start.Grace) // the command must restart
	}
	for _, pid := range pids {
		w.stopIfMissed(pid)
	}
	if !w.namedProgram && session.BootTime()-w.exitedAt > quietWait {
		w.namedProgram = true
		w.warn(fmt.Sprintf("%s has exited; waiting for %s, which it has started", w.start.Args[0], describe(pids[0])))
	}
	return true
}

// stopIfMissed sends SIGTERM to a process that the signal has missed. If the process is
// in another group than the command, all of that group gets it.
func (w *watchdog) stopIfMissed(pid int) {
	in := &w.interrupted
	if !slices.Contains(in.missed, pid) {
		return
	}
	group := groupOf(pid)
	switch group {
	case 0:
	case w.pid:
		send(pid, syscall.SIGTERM)
		in.missed = slices.DeleteFunc(in.missed, func(p int) bool { return p == pid })
	default:
		send(-group, syscall.SIGTERM)
		in.missed = slices.DeleteFunc(in.missed, func(p int) bool { return groupOf(p) == group })
	}
}

// warnIfDenied names one of pids that the guard may not signal, such as sudo. A signal
// to the whole group would not fail, as long as one member gets it.
func (w *watchdog) warnIfDenied(pids []int) {
	i := slices.IndexFunc(pids, func(pid int) bool { return syscall.Kill(pid, 0) == syscall.EPERM })
	if i >= 0 && !w.namedDenied {
		w.namedDenied = true
		w.warn(fmt.Sprintf("can't signal %s, which runs as another user: stop it yourself, and in future put sudo before doozer", describe(pids[i])))
	}
}

// warn makes doozer print text. The guard itself must never wait for stderr.
func (w *watchdog) warn(text string) { _ = w.reports.Encode(notice{Warning: text}) }
