package freshness

import "time"

const (
	// minOutage is the shortest time without a confirmation that counts as an outage. It is well above
	// idleInterval.
	minOutage = 2 * time.Second
	// Clients get recoveryTime after an outage to connect, and to send a heartbeat. One that was
	// sent during the outage may first have to time out, which takes 7.5 s with the default TTL.
	recoveryTime = 10 * time.Second
)

// outage is a time in which a node has got no confirmation, so its cluster may have served no client.
// If clients can't recover between two outages, those count as one, and their lengths add up.
type outage struct {
	length time.Duration
	ended  time.Time
}

// lengthAt returns the length of o if clients may not have recovered from it at the time t, or 0.
func (o outage) lengthAt(t time.Time) time.Duration {
	if t.Sub(o.ended) > recoveryTime {
		return 0
	}
	return o.length
}

// noteOutage records an outage if the confirmation that has just arrived ends one. The caller holds mu,
// and has not changed confirmed yet.
func (t *Tracker) noteOutage() {
	last := *t.lastOutage.Load()
	began := t.ConfirmedAt()
	if began.Before(last.ended) { // the request that ended that outage was sent during it
		began = last.ended
	}
	isKnown := began.UnixNano() > 0 // see New
	if now := t.cfg.Now(); isKnown && now.Sub(began) > minOutage {
		t.lastOutage.Store(&outage{last.lengthAt(began) + now.Sub(began), now})
	}
}

// RecentOutage returns the length of an outage from which clients may not have recovered by
// ConfirmedAt, or 0.
func (t *Tracker) RecentOutage() time.Duration { return t.lastOutage.Load().lengthAt(t.ConfirmedAt()) }
