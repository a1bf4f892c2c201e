package runner

import (
	"fmt"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A signal ends the shell of a start script at once, while the server in it needs time
// to shut down. So if a command has got a signal, or its status reports one, its remaining
// programs get SIGTERM when it exits, and SIGKILL after the grace. Daemons are spared.
// Command.EndAfterFailure extends that to any failure.

// statusTimeout is the status of timeout(1) after it has sent a signal.
const statusTimeout = 124

// reportsSignal reports whether the kernel, a shell or timeout(1) has reported a signal.
func (e Exit) reportsSignal() bool {
	return e.Signal != 0 || e.Status == statusTimeout || e.Status > 128 && e.Status < 160
}

// noteExit records the exit of the command's first process, and begins the grace.
func (w *watchdog) noteExit(e Exit, now time.Duration) {
	e.Stopped = w.stoppedBy != 0
	if e.Stopped && e.Status == 0 {
		e.Status = 128 + int(w.stoppedBy)
	}
	w.exit = &e
	if e.reportsSignal() || w.start.EndAfterFailure && e.Status != 0 {
		w.enter(signaled)
	}
	w.termAt = now
	if w.phase < stopping {
		w.termAt += detachTime
	}
	w.warnAt = now + quietWait
	w.killAt = min(w.killAt, w.termAt+w.grace())
}

// grace returns the time between SIGTERM and SIGKILL.
func (w *watchdog) grace() time.Duration {
	switch {
	case w.start.Grace >= 0:
		return w.start.Grace
	case w.phase == askedToStop:
		return never
	}
	return defaultGrace
}

// remaining returns the programs that the guard must wait for after the exit of the
// command's first process. Their descendants follow when they become orphans.
func (w *watchdog) remaining(now time.Duration) []int {
	// A process survives SIGKILL if it belongs to another user, or hangs in the kernel.
	// Waiting for it helps only as long as the Hold lasts.
	holds := !w.start.Forever && w.lostAt == 0
	waitIsUseless := w.phase == released || !holds && now >= w.killAt+killWait
	if w.phase == undisturbed || waitIsUseless {
		return nil
	}
	return slices.DeleteFunc(w.leftBehind(), w.isDaemon)
}

// leftBehind returns the programs that have outlived the command's first process.
func (w *watchdog) leftBehind() []int {
	return slices.DeleteFunc(orphans(w.pid), func(pid int) bool { return slices.Contains(w.earlier, pid) })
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
	commandGotTerm := w.gotTerm[w.pid] || w.exit != nil && w.exit.Status == 128+int(syscall.SIGTERM)
	// If doozer itself runs under nohup, every process inherits that.
	nohup := background && ignores(pid, syscall.SIGHUP) && !signal.Ignored(syscall.SIGHUP)
	return nohup && !commandGotTerm && !w.gotTerm[pid]
}

// stopPrograms sends the signals that are due to the remaining programs.
func (w *watchdog) stopPrograms(pids []int, now time.Duration) {
	if now >= w.termAt {
		w.announceStop(pids)
	}
	for _, pid := range pids {
		switch {
		case now >= w.killAt:
			send(pid, syscall.SIGKILL)
		case now >= w.termAt && !w.gotTerm[pid]:
			w.termProgram(pid)
		}
	}
	if now < w.warnAt {
		return
	}
	w.warnAt = never
	text := fmt.Sprintf("%s has exited; waiting for %s, which it has started", w.start.Args[0], describe(pids[0]))
	if now < w.killAt && w.killAt < never {
		text += fmt.Sprintf("; SIGKILL follows within %s", (w.killAt - now).Round(time.Second))
	}
	w.warn(text)
	w.warnIfDenied()
}

// announceStop names the programs that the guard stops, and the reason. It is silent if doozer is
// stopping the whole command.
func (w *watchdog) announceStop(pids []int) {
	pids = slices.DeleteFunc(slices.Clone(pids), func(pid int) bool { return w.announced[pid] })
	if w.phase >= askedToStop || len(pids) == 0 {
		return
	}
	for _, pid := range pids {
		w.announced[pid] = true
	}
	which := describe(pids[0])
	if len(pids) > 1 {
		which += fmt.Sprintf(" and %d more", len(pids)-1)
	}
	why := fmt.Sprintf("exited with status %d", w.exit.Status)
	if w.exit.Status == 0 && w.phase == signaled {
		why = "exited after a signal"
	}
	remedy := "start it with setsid"
	if w.start.Clean {
		remedy = "start it outside of doozer"
	}
	w.warn(fmt.Sprintf("stopping %s, because %s %s; to keep a program, %s", which, w.start.Args[0], why, remedy))
}

// termProgram sends SIGTERM to a remaining program. If it is in another group, as under
// timeout(1), that whole group gets it. The command's group may contain daemons.
func (w *watchdog) termProgram(pid int) {
	switch group := groupOf(pid); group {
	case 0:
	case w.pid:
		w.gotTerm[pid] = true
		send(pid, syscall.SIGTERM)
	default:
		w.noteTerm(group)
		send(-group, syscall.SIGTERM)
	}
}

// noteTerm records that a process group gets SIGTERM.
func (w *watchdog) noteTerm(group int) {
	w.gotTerm[group] = true
	for _, pid := range descendants(w.pid, w.earlier) {
		if groupOf(pid) == group {
			w.gotTerm[pid] = true
		}
	}
}

// warnIfDenied names a program that the guard may not signal, such as sudo. A signal
// to the whole group would not fail, as long as one member gets it.
func (w *watchdog) warnIfDenied() {
	for _, pid := range descendants(w.pid, w.earlier) {
		if w.denied == 0 && syscall.Kill(pid, 0) == syscall.EPERM && (w.phase >= stopping || !w.isDaemon(pid)) {
			w.denied = pid
			w.warn(fmt.Sprintf("can't signal %s, which runs as another user: stop it yourself, and in future put sudo before doozer", describe(pid)))
		}
	}
}

// warn makes doozer print text. The guard itself must never wait for stderr.
func (w *watchdog) warn(text string) { _ = w.reports.Encode(notice{Warning: text}) }
