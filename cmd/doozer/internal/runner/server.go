package runner

import (
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/internal/tty"
)

// At SIGTERM, a server such as Celery lets its workers finish, but the same signal would kill
// them. So with Command.IsServer, a process gets SIGTERM only if its parent can't pass it on:
// see recipients. The others are workers, and get it when their parent has exited, or when
// SIGKILL is near, or after workerWait if none follows. A launcher that catches SIGTERM and only
// waits looks just like a server, so its program must wait for that too.
//
// SIGINT goes to the whole group, as Ctrl-C does. Launchers rely on that, and don't forward it.

// ServerSignals returns the signals to forward to a server, besides those of any command. Apache
// stops at SIGWINCH, and gunicorn adds or removes a worker at the other two. In a terminal they
// mean something else: a window has a new size, or a background job must wait.
func ServerSignals() []os.Signal {
	if tty.IsOpen() {
		return nil
	}
	return []os.Signal{syscall.SIGWINCH, syscall.SIGTTIN, syscall.SIGTTOU}
}

// termServer sends SIGTERM to a server, and records its workers.
func (w *watchdog) termServer() {
	isOther := func(pid int) bool { return groupOf(pid) != w.group || pid == w.witness.pid }
	w.workers = slices.DeleteFunc(descendants(w.pid, w.earlier), isOther)
	if w.start.Grace < 0 {
		w.termWorkersAt = min(w.termWorkersAt, session.BootTime()+workerWait)
	}
	clear(w.gotTerm) // a second signal is passed on too
	for _, pid := range slices.DeleteFunc(orphans(w.pid), isOther) {
		w.termRecipients(pid)
	}
	w.gotTerm[w.pid] = true        // also if it has exited: see isDaemon
	w.signalGroup(syscall.SIGCONT) // the server may wait for a worker that is suspended
}

// termRecipients sends SIGTERM to the recipients of a process that have not got it. It finds all
// of them first, because a trap may start a program at once.
func (w *watchdog) termRecipients(pid int) {
	w.acceptBy = session.BootTime() + acceptTime
	for _, pid := range recipients(pid) {
		if !w.gotTerm[pid] {
			w.gotTerm[pid] = true
			send(pid, syscall.SIGTERM)
		}
	}
}

// advanceServer sends the SIGTERM that is due at now in the stop of a server.
func (w *watchdog) advanceServer(now time.Duration) {
	isLost := w.lostAt != 0
	// A script may outlive SIGINT: bash goes on if its program has handled the signal.
	if w.escalateAt != 0 && (now >= w.escalateAt || isLost || w.isInterruptOver()) {
		w.escalateAt = 0
		w.signal(syscall.SIGTERM)
	}
	if len(w.workers) == 0 {
		return
	}
	isLate := isLost || now >= min(w.termWorkersAt, w.killAt-w.grace()/workerGraceDivisor)
	adopted := orphans(w.pid)
	for _, pid := range w.workers {
		if w.gotTerm[pid] || groupOf(pid) != w.pid {
			continue
		}
		isUnattended := slices.Contains(adopted, pid) || now >= w.acceptBy && parentBlocksTerm(pid)
		if isLate || isUnattended {
			w.termRecipients(pid)
		}
	}
}

// isInterruptOver reports whether SIGINT has ended all that it can end. It kills a launcher such as
// flock at once, while the server behind it needs time, and would take SIGTERM for an order to hurry.
func (w *watchdog) isInterruptOver() bool {
	runs := func(pid int) bool { return groupOf(pid) == w.pid && !isZombie(pid) }
	return w.exit != nil && (w.phase == released || !slices.ContainsFunc(w.interrupted, runs))
}

// interrupt stops a server with SIGINT. SIGTERM follows after half of the grace, or when
// isInterruptOver.
func (w *watchdog) interrupt() {
	if w.phase < stopping {
		w.enter(stopping)
		w.escalateAt = session.BootTime() + w.start.Grace/2
		// Ask first, because a server may ignore further signals once it has got one.
		w.interrupted = slices.DeleteFunc(descendants(w.pid, w.earlier), outlivesInterrupt)
		w.signal(syscall.SIGINT)
		w.signalGroup(syscall.SIGCONT)
	}
}
