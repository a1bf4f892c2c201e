package pipe

import "time"

// Patience is the client's knowledge of the load on its cluster.
type Patience interface {
	// Factor returns the number by which to multiply the timeouts for silence.
	Factor() time.Duration
	// Raise records that a node has responded late.
	Raise()
}

// patrol monitors the pipe while calls are pending. It fails calls whose deadline
// has passed, pings a silent node, and closes the pipe if the node doesn't respond.
// This way, calls need no timers.
func (p *Pipe) patrol() {
	tick := time.NewTicker(patrolInterval)
	defer tick.Stop()
	var w watchdog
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
			idleSince, next = now, tick.C
			w = watchdog{last: at}
			tick.Reset(patrolInterval)
		}
		busy, busySince := p.expire(now)
		if busy {
			idleSince = now
		}
		heard := p.start.Add(time.Duration(p.lastReceived.Load()))
		if busy && p.Patience != nil {
			w.factor = min(p.Patience.Factor(), maxFactor)
		}
		switch w.check(now, busy, heard, busySince) {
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
// them. expire reports whether calls remain, and since when the pipe has been busy.
func (p *Pipe) expire(now time.Time) (busy bool, since time.Time) {
	at := p.supersededAt.Load()
	overtaken := at != 0 && now.Sub(p.start)-time.Duration(at) > supersededGrace
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, k := range p.slots {
		switch {
		case k == nil:
		case now.After(k.Deadline):
			p.fail(k, Expired, nil)
		case overtaken && !k.Local:
			p.fail(k, Broken, errSuperseded)
		}
	}
	return p.pending > 0, p.busySince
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
	// factor scales the timeouts. Zero means 1.
	factor time.Duration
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

// check must be called about every patrolInterval. If it is called much later, this
// process itself was suspended, and the silence may not be the node's fault.
func (w *watchdog) check(now time.Time, busy bool, heard, busySince time.Time) watchVerdict {
	if !w.last.IsZero() && now.Sub(w.last) > 4*patrolInterval {
		w.grace, w.pinged, w.late = now, false, time.Time{}
	}
	w.last = now
	since := heard
	for _, t := range [...]time.Time{busySince, w.grace} {
		if t.After(since) {
			since = t
		}
	}
	quiet := now.Sub(since) / max(1, w.factor)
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
