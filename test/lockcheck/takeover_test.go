package lockcheck

import (
	"slices"
	"time"
)

const (
	// recovery is the time after a fault in which clients reconnect, and waiters may be late.
	recovery = 12 * time.Second
	// maxWakeUp is the time in which a waiter must notice that it is its turn.
	maxWakeUp = 2 * time.Second
	// httpWindow is the number of waiters whose sessions a node watches at once.
	httpWindow = 128
)

// A wait is the progress of a healthy waiter.
type wait struct {
	behindDead time.Time       // when dead was set
	dead       []time.Duration // the result of deadInTheWay
	free       time.Time       // when its turn came; zero before
}

// excuseFor lets all waiters be late for the time d.
func (j *judge) excuseFor(d time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.excusedUntil = time.Now().Add(d)
	clear(j.waits)
}

// healthy reports whether p is known, and has recovered from its last cut.
func healthy(p *program) bool { return p != nil && time.Since(p.link.cutUntil()) > recovery }

// checkWaiter checks that e is not late. The caller holds mu.
func (j *judge) checkWaiter(e entry, older []entry) {
	p := j.owners[e.session]
	if !healthy(p) || time.Now().Before(j.excusedUntil) {
		delete(j.waits, e.token)
		return
	}
	w := j.waits[e.token]
	if w == nil {
		w = new(wait)
		j.waits[e.token] = w
	}
	ahead := slices.DeleteFunc(slices.Clone(older), func(a entry) bool { return a.shared && e.shared })
	switch {
	case !w.free.IsZero():
		// Try waits until a silent holder expires, even if another slot of a semaphore becomes free.
		trying := j.limit > 1 && p.tries.Load() > 0
		if !j.granted[e.token] && !trying && time.Since(w.free) > maxWakeUp {
			j.violated(takeover, "waiter %d (HTTP: %t) has not woken", e.token, p.http)
		}
	case len(ahead) < j.limit:
		w.free = time.Now()
		if w.dead != nil {
			j.takeovers++
		}
	case w.dead != nil:
		waited := time.Since(w.behindDead)
		bound := j.bound(p, w.dead)
		j.slowestPercent = max(j.slowestPercent, int(100*waited/bound))
		if waited > bound {
			j.violated(takeover, "waiter %d (HTTP: %t) has waited %v behind dead entries with the TTLs %v; %d are still ahead",
				e.token, p.http, waited, w.dead, len(ahead))
		}
	default:
		w.dead = j.deadInTheWay(ahead)
		w.behindDead = time.Now()
	}
}

// deadInTheWay returns the TTLs of the dead entries ahead of a waiter. It returns nil if the waiter
// would have to wait without them too, or is not the first live one.
func (j *judge) deadInTheWay(ahead []entry) (ttls []time.Duration) {
	for _, e := range ahead {
		p := j.owners[e.session]
		if p != nil && p.dead.Load() {
			ttls = append(ttls, p.ttl)
		} else if !healthy(p) || !j.granted[e.token] {
			return nil
		}
	}
	if len(ahead)-len(ttls) >= j.limit {
		return nil
	}
	return ttls
}

// bound returns the time that the manual allows p behind dead entries with these TTLs.
func (j *judge) bound(p *program, dead []time.Duration) time.Duration {
	longest, shortest := slices.Max(dead), slices.Min(dead)
	bound := longest*12/10 + time.Second
	if p.http {
		bound += time.Duration((len(dead)-1)/httpWindow) * (bound + longWait)
	} else if longest > 3*shortest {
		bound += shortest
	}
	if j.condition == slow {
		bound += time.Duration(5*len(dead)) * slowRequest
	}
	return bound
}
