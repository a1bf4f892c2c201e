package pipe

import "time"

// Patience is the client's knowledge of the load on its cluster.
type Patience interface {
	// Factor returns the number by which to multiply the timeouts for silence.
	Factor() time.Duration
	// Raise records that a node has responded late.
	Raise()
	// RaiseIfBehind records that a response or timer is overdue, if the load of this
	// process may be the cause.
	RaiseIfBehind() bool
}

// patrol monitors the pipe while calls are pending. It fails calls whose deadline
// has passed, pings a silent node, and closes the pipe if the node doesn't respond.
// This way, calls need no timers.
func (p *Pipe) patrol() {
	w := watchdog{tolerance: 1}
	tick := time.NewTicker(w.interval())
	defer tick.Stop()
	idleSince := time.Now()
	for next := tick.C; ; {
		var at time.Time
		select {
		case <-p.gone:
			return
		case at = <-next:
		}
		now := time.Now()
		if next != tick.C {
			p.unpark()
			idleSince, next, w = now, tick.C, watchdog{last: at, tolerance: 1}
			tick.Reset(w.interval())
		}
		busy, busySince, tolerance := p.expire(now)
		if busy {
			idleSince = now
		}
		if busy && p.Patience != nil {
			if w.pinged || now.Sub(w.last) > 2*w.interval() { // a response or this tick is overdue
				p.Patience.RaiseIfBehind()
			}
			w.factor = p.Patience.Factor()
		}
		if tolerance != w.tolerance {
			w.noteSuspension(now) // by the interval that has just passed
			w.tolerance = tolerance
			tick.Reset(w.interval())
		}
		switch w.check(now, busy, p.start.Add(time.Duration(p.lastReceived.Load())), busySince) {
		case watchLate:
			if p.Patience != nil {
				p.Patience.Raise()
			}
		case watchPing:
			p.ping()
		case watchLeave:
			p.Close(ErrSilent)
			return
		}
		if now.Sub(idleSince) >= patrolIdle && p.park() {
			tick.Stop()
			next = p.alarm.C
		}
	}
}

// expect records when the response to k is due, before k becomes pending. The caller
// holds p.mu.
func (p *Pipe) expect(k *Call, now time.Time) {
	due, tolerance := k.due(now), k.tolerance(now)
	switch {
	case p.pending == 0 || tolerance < p.tolerance:
		p.busySince, p.tolerance = due, tolerance
	case due.Before(p.busySince):
		p.busySince = due
	default:
		return
	}
	if p.parked {
		p.alarm.Reset(due.Sub(now) + patrolInterval*p.tolerance)
		p.parked = due.After(now) // otherwise, each call of a series would set the alarm
	}
}

// park makes the next call set alarm. A call that the node may hold wakes patrol only
// if its response is overdue. park returns false if calls are pending.
func (p *Pipe) park() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.parked = p.pending == 0
	return p.parked
}

// unpark undoes park.
func (p *Pipe) unpark() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.parked = false
	p.alarm.Stop()
}

// expire fails the calls whose deadline has passed. Once new calls have gone to a
// new leader for supersededGrace, expire also fails all pending calls that are not
// local: the former leader's disk may have stalled, and the new leader can serve
// them. expire reports whether calls remain, since when the pipe has been busy, and
// the tolerance of its calls.
func (p *Pipe) expire(now time.Time) (busy bool, since time.Time, tolerance time.Duration) {
	at := p.supersededAt.Load()
	overtaken := at != 0 && now.Sub(p.start)-time.Duration(at) > supersededGrace
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tolerance = maxTolerance
	for _, k := range p.slots {
		switch {
		case k == nil:
		case now.After(k.Deadline):
			p.fail(k, Expired, nil)
		case overtaken && !k.Local:
			p.fail(k, Broken, errSuperseded)
		default:
			p.tolerance = min(p.tolerance, k.tolerance(now))
		}
	}
	if p.pending == 0 {
		return false, p.busySince, 1
	}
	return true, p.busySince, p.tolerance
}

// fail completes a call that got no response. The caller holds p.mu.
func (p *Pipe) fail(k *Call, out Outcome, cause error) {
	if p.remove(k) {
		k.outcome, k.Cause = out, cause
		k.done <- struct{}{}
	}
}

// ping requests the node's identity, after all queued requests.
func (p *Pipe) ping() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead != nil {
		return
	}
	c := chunk{buf: p.pool.Get(smallBuffer)}
	*c.buf = pingFrame(*c.buf)
	p.out = append(p.out, c)
	p.wake.Signal()
}

// watchdog decides when to ping a silent node and when to leave it.
type watchdog struct {
	last   time.Time // time of the previous check
	grace  time.Time // silence before this time is ignored
	pinged bool      // since the last message from the node
	// The greater of the client's patience and the calls' tolerance scales the
	// timeouts. Zero means 1.
	factor, tolerance time.Duration
	// late is the time of the previous check if the silence had then lasted for
	// lateAfter. Otherwise it is zero.
	late time.Time
}

type watchVerdict uint8

const (
	watchFine watchVerdict = iota
	watchPing
	watchLeave
	watchLate // the node has responded, but only just in time
)

// interval returns the time between two checks.
func (w *watchdog) interval() time.Duration { return patrolInterval * max(1, w.tolerance) }

// noteSuspension records the time of a check. If it is much later than expected, this
// process itself was suspended, and the silence may not be the node's fault.
func (w *watchdog) noteSuspension(now time.Time) {
	if !w.last.IsZero() && now.Sub(w.last) > 4*w.interval() {
		w.grace, w.pinged, w.late = now, false, time.Time{}
	}
	w.last = now
}

// check must be called about every interval.
func (w *watchdog) check(now time.Time, busy bool, heard, busySince time.Time) watchVerdict {
	w.noteSuspension(now)
	since := heard
	for _, t := range [...]time.Time{busySince, w.grace} {
		if t.After(since) {
			since = t
		}
	}
	quiet := now.Sub(since) / max(1, w.factor, w.tolerance)
	responded := !w.late.IsZero() && !heard.Before(w.late)
	w.late = time.Time{}
	if busy && w.pinged && quiet >= lateAfter {
		w.late = now
	}
	switch {
	case responded:
		w.pinged = false
		return watchLate
	case !busy || quiet < pingAfter:
		w.pinged = false
		return watchFine
	case quiet >= leaveAfter && w.pinged:
		return watchLeave
	case !w.pinged:
		w.pinged = true
		return watchPing
	}
	return watchFine
}
