package runner

import (
	"slices"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/internal/sys/bootclock"
)

// At SIGTERM, a server such as Celery lets its workers finish, but the same signal would kill
// them. So with Command.IsServer, a process gets SIGTERM only if its parent can't pass it on:
// see recipients. The others are workers, and get it when their parent has exited, or when
// SIGKILL is near, or after workerWait if none follows. A launcher that catches SIGTERM and only
// waits looks just like a server, so its program must wait for that too.
//
// SIGINT goes to the whole group, as Ctrl-C does. Launchers rely on that, and don't forward it.

// termServer sends SIGTERM to a server, and records its workers.
func (gp *guardProcess) termServer() {
	isOther := func(pid int) bool { return groupOf(pid) != gp.group || pid == gp.probe.pid }
	gp.workers = slices.DeleteFunc(descendants(gp.pid, gp.earlierPids), isOther)
	if gp.start.Grace < 0 {
		gp.termWorkersAt = min(gp.termWorkersAt, bootclock.Now()+workerWait)
	}
	clear(gp.gotTerm) // a second signal is passed on too
	if pids := slices.DeleteFunc(orphans(gp.pid), isOther); len(pids) > 0 {
		gp.termRecipients(pids)
	} else {
		gp.signalGroup(syscall.SIGTERM) // /proc may hide the server
	}
	gp.gotTerm[gp.pid] = true       // also if it has exited: see isDaemon
	gp.signalGroup(syscall.SIGCONT) // the server may wait for a worker that is suspended
}

// termRecipients sends SIGTERM to the recipients of some processes that have not got it. It finds
// all of them first, because a trap may start a program at once.
func (gp *guardProcess) termRecipients(pids []int) {
	gp.acceptBy = bootclock.Now() + acceptTime
	for _, pid := range recipients(pids) {
		if !gp.gotTerm[pid] {
			gp.gotTerm[pid] = true
			sendSignal(pid, syscall.SIGTERM)
		}
	}
}

// advanceServer sends the SIGTERM that is due at now in the stop of a server.
func (gp *guardProcess) advanceServer(now time.Duration) {
	isLost := gp.lostAt != 0
	// A script may outlive SIGINT: bash goes on if its program has handled the signal.
	if gp.escalateAt != 0 && (now >= gp.escalateAt || isLost || gp.isInterruptOver()) {
		gp.escalateAt = 0
		gp.signal(syscall.SIGTERM)
	}
	if len(gp.workers) == 0 {
		return
	}
	isLate := isLost || now >= min(gp.termWorkersAt, gp.killAt-gp.grace()/workerGraceDivisor)
	var due []int
	for _, pid := range gp.workers {
		if gp.gotTerm[pid] || groupOf(pid) != gp.pid {
			continue
		}
		isUnattended := isAdopted(pid) || now >= gp.acceptBy && parentBlocksTerm(pid)
		if isLate || isUnattended {
			due = append(due, pid)
		}
	}
	if len(due) > 0 {
		gp.termRecipients(due)
	}
}

// isInterruptOver reports whether SIGINT has ended all that it can end. It kills a launcher such as
// flock at once, while the server behind it needs time, and would take SIGTERM for an order to hurry.
func (gp *guardProcess) isInterruptOver() bool {
	runs := func(pid int) bool { return groupOf(pid) == gp.pid && !isZombie(pid) }
	return gp.exit != nil && (gp.phase == released || !slices.ContainsFunc(gp.interruptedPids, runs))
}

// interrupt stops a server with SIGINT. SIGTERM follows after half of the grace, or when
// isInterruptOver.
func (gp *guardProcess) interrupt() {
	if gp.phase < stopping {
		gp.enter(stopping)
		gp.escalateAt = bootclock.Now() + gp.start.Grace/2
		// Ask first, because a server may ignore further signals once it has got one.
		gp.interruptedPids = slices.DeleteFunc(descendants(gp.pid, gp.earlierPids), outlivesInterrupt)
		gp.signal(syscall.SIGINT)
		gp.signalGroup(syscall.SIGCONT)
	}
}
