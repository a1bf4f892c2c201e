package liveness

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
)

// A revClock is a Store that records at which local time it has seen which rev. A file whose rev is
// at most R was written before anyone saw R. So one read of a session's file shows for how long the
// session has been silent, even if no client has watched it.
//
// For example, this program's heartbeat gets rev 700 at 10 s. At 26 s it first reads another
// session, which has rev 690. That has sent no heartbeat for 16 s, so a TTL of 15 s is over.
//
// This holds only while revs rise. They go back if all nodes return to disk images, and may have
// passed the observed ones again by the next response. But the client's node must stop for that, so
// the observations are valid until the client's next failover.
type revClock struct {
	Store

	mu            sync.Mutex       // guards the fields below
	observations  []revObservation // oldest first
	failoverCount uint64           // the client's number of failovers at the observations
}

// A revObservation records that the store had reached rev by the local time at.
type revObservation struct {
	at  time.Time
	rev int64
	// longestGap is the longest time without a response since the previous observation.
	longestGap time.Duration
}

// Get reads a file, and records the store's rev. A read with options may not need a majority, so it
// is not recorded: it would hide an outage.
func (c *revClock) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	if len(opts) > 0 {
		return c.Store.Get(ctx, path, opts...)
	}
	failoverCount := c.failovers()
	var rev int64
	f, err := c.Store.Get(ctx, path, client.Served(func(h client.Header) { rev = h.Rev }))
	if err == nil {
		c.add(failoverCount, rev)
	}
	return f, err
}

// Txn executes t, and records its rev.
func (c *revClock) Txn(ctx context.Context, t client.Txn) (int64, error) {
	failoverCount := c.failovers()
	rev, err := c.Store.Txn(ctx, t)
	if err == nil {
		c.add(failoverCount, rev)
	}
	return rev, err
}

func (c *revClock) failovers() uint64 {
	if st, ok := c.Store.(failoverCounter); ok {
		return st.Failovers()
	}
	return 0
}

// add records the response to a request that was sent after the given number of failovers. It
// merges observations whose distance is within a sixteenth of their age, so that a few hundred
// cover a year. The later one remains, which can only delay an expiry.
func (c *revClock) add(failoverCount uint64, rev int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if failoverCount != c.failoverCount {
		c.failoverCount = failoverCount
		c.observations = nil
	}
	next := revObservation{at: time.Now(), rev: rev}
	if n := len(c.observations); n > 0 {
		next.rev = max(rev, c.observations[n-1].rev) // responses may overtake each other
		next.longestGap = next.at.Sub(c.observations[n-1].at)
	}
	all := append(c.observations, next)
	c.observations = all[:0]
	for _, e := range all {
		precision := next.at.Sub(e.at)/16 + 10*time.Millisecond
		if n := len(c.observations); n >= 2 && e.at.Sub(c.observations[n-2].at) <= precision {
			e.longestGap = max(e.longestGap, c.observations[n-1].longestGap)
			c.observations = c.observations[:n-1]
		}
		c.observations = append(c.observations, e)
	}
}

// reachedAt returns the earliest time by which the store had reached rev, and after which no two
// responses were more than gap apart. The caller has just read a file with rev through c.
func (c *revClock) reachedAt(rev int64, gap time.Duration) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	earliest := time.Now()
	if c.failoverCount != c.failovers() {
		return earliest
	}
	for _, e := range slices.Backward(c.observations) {
		if e.rev < rev {
			break
		}
		earliest = e.at
		if e.longestGap > gap {
			break
		}
	}
	return earliest
}
