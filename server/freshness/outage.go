package freshness

import (
	"slices"
	"time"
)

const (
	// minOutage is the shortest time without a confirmation that counts as an outage. It is well above
	// idleInterval.
	minOutage = 2 * time.Second
	// Clients get recoveryTime after an outage to connect, and to send a heartbeat. One that was
	// sent during the outage may first have to time out, which takes 7.5 s with the default TTL.
	recoveryTime = 10 * time.Second
	// maxRecoveryTime replaces recoveryTime while further outages interrupt the recovery. Without it, a
	// node that keeps stalling would fall ever further behind in noticing dead programs.
	maxRecoveryTime = time.Minute
)

// outage is a time in which a node has got no confirmation, so its cluster may have served no client.
type outage struct {
	length time.Duration
	ended  time.Time
}

// outagesAt returns the outages from which clients may not have recovered at the time at, oldest first.
func (t *Tracker) outagesAt(at time.Time) []outage {
	list := *t.outages.Load()
	if len(list) == 0 || at.Sub(list[len(list)-1].ended) > recoveryTime {
		return nil
	}
	return list
}

// noteOutage records an outage if the confirmation that has just arrived ends one. The caller holds mu,
// and has not changed confirmed yet.
func (t *Tracker) noteOutage() {
	began := t.ConfirmedAt()
	list := t.outagesAt(began)
	if n := len(list); n > 0 && began.Before(list[n-1].ended) { // the request that ended that outage was sent during it
		began = list[n-1].ended
	}
	now := t.cfg.Now()
	length := elapsed(began, now)
	isKnown := began.UnixNano() > 0 // see New
	if !isKnown || length <= minOutage {
		return
	}
	list = slices.DeleteFunc(slices.Clone(list), func(o outage) bool { return began.Sub(o.ended) > maxRecoveryTime })
	t.outages.Store(new(append(list, outage{length, now})))
}

// RecentOutage returns the total length of the outages from which clients may not have recovered by
// ConfirmedAt.
func (t *Tracker) RecentOutage() (length time.Duration) {
	for _, o := range t.outagesAt(t.ConfirmedAt()) {
		length += o.length
	}
	return length
}
