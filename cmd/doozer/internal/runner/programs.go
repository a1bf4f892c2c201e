package runner

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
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
	// recent holds those of them that a trap may have started after the signal. They may
	// not yet have called setsid or nohup, so they get no signal until settleRecent.
	recent []int
}

// requests holds the signals by which people ask a program to stop or to reload. A process
// that dies of another signal has crashed.
var requests = []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2}

// never is a time after which no process has started.
const never = time.Duration(math.MaxInt64)

// noteSignal records that the command's process group gets sig. The signal may be older
// than the processes that have started after since.
func (w *watchdog) noteSignal(sig syscall.Signal, since time.Duration) {
	in := &w.interrupted
	*in = interruption{
		signal:   sig,
		at:       session.BootTime(),
		stopping: in.stopping || sig == syscall.SIGTERM,
		programs: descendants(w.pid, w.earlier),
	}
	for _, pid := range in.programs {
		if mayBeYounger(pid, since) {
			in.recent = append(in.recent, pid)
		} else if !w.reaches(pid) {
			in.missed = append(in.missed, pid)
		}
	}
}

// reaches reports whether the latest signal has reached a process, if that ran at the time.
func (w *watchdog) reaches(pid int) bool {
	// timeout(1) has its own process group. A script runs 'server &' with
	// stdin from /dev/null, and makes it ignore Ctrl-C. A server in the foreground
	// may ignore a signal because it is already shutting down.
	deaf := ignores(pid, w.interrupted.signal) && readsNull(pid)
	return groupOf(pid) == w.pid && !deaf
}

// noteWitnessed acts on a signal that has killed the witness.
func (w *watchdog) noteWitnessed(sig syscall.Signal) {
	if !w.exitNoted {
		w.noteSignal(sig, w.witness.idleAt)
	} else if sig == syscall.SIGQUIT {
		w.kill()
	}
}

// notePrompt forgets Ctrl-C if an interactive shell is back at its prompt. A script that goes
// on after a signal gives no such sign: it looks like one with a slow trap.
func (w *watchdog) notePrompt() {
	in := &w.interrupted
	if in.stopping || in.signal != syscall.SIGINT || session.BootTime()-in.at > signalMemory {
		return
	}
	if isInteractive(w.pid) && sleeps(w.pid) {
		*in = interruption{}
	}
}

// isInteractive reports whether a process is an interactive shell. Such a shell ignores
// Ctrl-Z and Ctrl-\. A script may have inherited that.
func isInteractive(pid int) bool {
	return ignores(pid, syscall.SIGTSTP) && ignores(pid, syscall.SIGQUIT) && !ignores(os.Getpid(), syscall.SIGTSTP)
}

// noteExit decides whether a signal has ended the command's first process.
func (w *watchdog) noteExit() {
	in := &w.interrupted
	if in.stopping {
		return
	}
	if w.exitedAt-in.at > signalMemory {
		*in = interruption{} // the command has handled it
	}
	diedAlone := w.exit.Signal != 0 && w.exit.Signal != in.signal
	if diedAlone && !w.start.Clean {
		// bash runs its trap for EXIT just before it dies of a signal.
		w.noteSignal(w.exit.Signal, w.witness.idleAt-watchdogTick)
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
	if w.released && w.termed { // reportExit kills them
		return nil
	}
	return slices.DeleteFunc(orphans(w.pid), func(pid int) bool {
		return !slices.Contains(in.programs, pid) || w.isDaemon(pid)
	})
}

// isDaemon reports whether a process was started with setsid, or with 'nohup ... &'.
// nohup does not protect a process from SIGTERM, and leaves no trace in one that sets its
// own action for SIGHUP.
func (w *watchdog) isDaemon(pid int) bool {
	own, _ := unix.Getsid(0)
	if sid, err := unix.Getsid(pid); err == nil && sid != own {
		return true
	}
	// Some servers ignore SIGHUP by themselves, such as Redis.
	background := ignores(pid, syscall.SIGINT) || groupOf(pid) != w.pid
	stopped := w.interrupted.stopping && !slices.Contains(w.interrupted.recent, pid)
	return !stopped && background && ignores(pid, syscall.SIGHUP)
}

// settleRecent decides about the recent processes, which have had time to become daemons.
// One in the background that the signal would have reached was started by a trap: had it
// got the signal in its first moments, it would have exited by now. All others count as
// programs of the command.
func (w *watchdog) settleRecent() {
	in := &w.interrupted
	for _, pid := range in.recent {
		missed := slices.Contains(in.missed, pid) || !w.reaches(pid)
		switch {
		case w.isDaemon(pid), !missed && readsNull(pid):
			in.programs = slices.DeleteFunc(in.programs, func(p int) bool { return p == pid })
		case missed:
			in.missed = append(in.missed, pid)
		}
	}
	in.recent = nil
}

// awaitsPrograms reports whether a program of the exited command still runs. It sends
// SIGTERM to those that the signal has missed.
func (w *watchdog) awaitsPrograms() bool {
	isLong := session.BootTime()-w.exitedAt > quietWait
	if isLong {
		w.settleRecent()
	}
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
	w.killAfterGrace(pids)
	if !isLong {
		return true
	}
	w.listenToTerminal()
	if !w.namedProgram {
		w.namedProgram = true
		text := fmt.Sprintf("%s has exited; waiting for %s, which it has started", w.start.Args[0], describe(pids[0]))
		switch {
		case w.ending:
		case w.graceEnd != 0:
			text += fmt.Sprintf("; SIGKILL follows in %s", max(w.graceEnd-session.BootTime(), 0).Round(time.Second))
		case w.start.Foreground || w.start.Forwards:
			text += `; Ctrl-\ or SIGQUIT kills it`
		}
		w.warn(text)
	}
	return true
}

// grace returns the time between SIGTERM and SIGKILL for the programs of the exited command.
// It is negative if there is no limit.
func (w *watchdog) grace() time.Duration {
	crashed := w.exit.Signal != 0 && !slices.Contains(requests, w.exit.Signal)
	switch {
	case w.interrupted.stopping: // also if a trap has then died of SIGPIPE
		return w.start.Grace
	case !crashed: // a server may only have reloaded
		return -1
	case w.start.Grace < 0: // a standby must not wait for ever
		return crashGrace
	}
	return w.start.Grace
}

// killAfterGrace kills the remaining programs when their grace has passed. The grace does
// not begin while one of them is recent, because it may not have got SIGTERM yet.
func (w *watchdog) killAfterGrace(pids []int) {
	in := &w.interrupted
	isRecent := func(pid int) bool { return slices.Contains(in.recent, pid) }
	now := session.BootTime()
	if w.graceEnd == 0 && w.grace() >= 0 && !slices.ContainsFunc(pids, isRecent) {
		w.graceEnd = now + w.grace()
	}
	if w.graceEnd == 0 || now < w.graceEnd {
		return
	}
	if !listsProcesses {
		w.signalGroup(syscall.SIGKILL)
		return
	}
	for _, pid := range pids {
		// Its children become orphans, also those that it has started since the signal.
		in.programs = append(in.programs, childrenOf(strconv.Itoa(pid))...)
		send(pid, syscall.SIGKILL)
	}
}

// listenToTerminal starts a witness for Ctrl-\, which the remaining programs may ignore.
// Where the guard can't list processes, it would wait for that witness too.
func (w *watchdog) listenToTerminal() {
	switch {
	case !w.start.Foreground || w.killed || !listsProcesses:
	case w.groupGone:
		w.witness.join(0)
	default:
		w.witness.join(w.pid)
	}
}

// stopIfMissed sends SIGTERM to a process that the signal has missed. If the process is
// in another group than the command, all of that group gets it.
func (w *watchdog) stopIfMissed(pid int) {
	in := &w.interrupted
	if !slices.Contains(in.missed, pid) || slices.Contains(in.recent, pid) {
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
