package lockcheck

import (
	"slices"
	"time"

	"github.com/doozer-store/doozer/doozertest"
)

const (
	// recovery is the time after a fault in which clients reconnect, and waiters may be late.
	recovery = 12 * time.Second
	// maxWakeUp is the time in which a waiter must notice that it is its turn.
	maxWakeUp = 2 * time.Second
	// leaveTime is the time in which a waiter leaves a node that has failed.
	leaveTime = 6 * time.Second
	// httpWindow is the number of waiters whose sessions a node watches at once.
	httpWindow = 128
)

// A waitProgress is the progress of a healthy waiter.
type waitProgress struct {
	began      time.Time       // when the judge first saw it
	behindDead time.Time       // when dead was set
	dead       []time.Duration // the result of deadInTheWay
	free       time.Time       // when its turn came; zero before
}

// excuseFor lets waiters be late, calls fail and locks be lost for the time d.
func (j *judge) excuseFor(d time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.excusedUntil = time.Now().Add(d)
	clear(j.waits)
}

// A failure is the moment at which one node has gone down.
type failure struct {
	node *doozertest.Node
	way  int
	at   time.Time
}

// nodeFails records that n is about to go down. That starts the time of its waiters again
// (docs/reference/edge-cases.md, "Takeover time").
func (j *judge) nodeFails(n *doozertest.Node, way int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.failure = failure{n, way, time.Now()}
	for _, e := range j.queue {
		if p := j.owners[e.session]; p != nil && p.link.uses(n) {
			delete(j.waits, e.token)
		}
	}
}

// hinders reports whether p still uses the node, within the time that the manual allows for that.
func (f failure) hinders(p *program) bool {
	limit := leaveTime
	if p.http && f.way != crashed {
		limit = longWait + maxAttempt // only the request's timeout shows the failure
	}
	return time.Since(f.at) <= limit && p.link.uses(f.node)
}

// undisturbed reports whether p was never cut off, and the nodes have no excuse. The caller holds mu.
func (j *judge) undisturbed(p *program) bool {
	return p.link.cutUntil().IsZero() && !time.Now().Before(j.excusedUntil)
}

// mustServe is undisturbed for a caller that doesn't hold mu.
func (j *judge) mustServe(p *program) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.undisturbed(p)
}

// healthy reports whether p is known, and has recovered from its last cut.
func healthy(p *program) bool { return p != nil && time.Since(p.link.cutUntil()) > recovery }

// checkWaiter checks that e is not late. The caller holds mu.
func (j *judge) checkWaiter(e entry, older []entry) {
	p := j.owners[e.session]
	if !healthy(p) || time.Now().Before(j.excusedUntil) || j.failure.hinders(p) {
		delete(j.waits, e.token)
		return
	}
	w := j.waits[e.token]
	if w == nil {
		w = &waitProgress{began: time.Now()}
		j.waits[e.token] = w
	}
	ahead := slices.DeleteFunc(slices.Clone(older), func(a entry) bool { return a.shared && e.shared })
	switch {
	case !w.free.IsZero():
		// Try waits until a silent holder expires, even if another slot of a semaphore becomes free.
		trying := j.limit > 1 && p.triesSince(w.began) && time.Since(w.began) <= slices.Max(p.w.ttls)*12/10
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
