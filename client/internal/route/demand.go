package route

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
)

type (
	viaLeaderKey    struct{}
	urgentKey       struct{}
	withoutPingsKey struct{}
)

// ViaLeader returns a context whose calls move the client to the leader. Leaving a follower that
// hangs takes time. Use ViaLeader for calls that can't afford that time, although their deadline
// would allow it.
func ViaLeader(ctx context.Context) context.Context {
	return context.WithValue(ctx, viaLeaderKey{}, true)
}

// Urgent returns a context for small calls that must not wait behind large values.
func Urgent(ctx context.Context) context.Context { return context.WithValue(ctx, urgentKey{}, true) }

// WithoutPings returns a context for long waits of a client that also sends heartbeats. Those notice a
// silent node, so the waits need no pings.
func WithoutPings(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutPingsKey{}, true)
}

// leaderDemand records for how long a client needs the leader. It is safe for concurrent use.
type leaderDemand struct {
	// began is the origin of the times below, which are in nanoseconds.
	began time.Time
	// until is the time until which the client needs the leader.
	until atomic.Int64
	// calls counts the calls that are not local.
	calls atomic.Uint64
	// countedAt is the last time at which calls became a multiple of busyCalls.
	countedAt atomic.Int64
}

// count counts a call. It reports whether that call completes busyCalls in busyWithin.
func (d *leaderDemand) count(now time.Time) bool {
	if d.calls.Add(1)%busyCalls != 0 {
		return false
	}
	at := now.Sub(d.began)
	previous := time.Duration(d.countedAt.Swap(int64(at)))
	return at-previous <= busyWithin
}

// end returns the time until which the client needs the leader.
func (d *leaderDemand) end() time.Time { return d.began.Add(time.Duration(d.until.Load())) }

// DemandLeader makes the client need the leader for quietAfter.
func (r *Router) DemandLeader(now time.Time) {
	at := now.Sub(r.demand.began)
	previous := time.Duration(r.demand.until.Swap(int64(at + quietAfter)))
	if previous <= at {
		r.notify()
	}
}

// noteCall counts a call, and demands the leader in two cases. The client may be busy, and
// forwarding costs time at both nodes. Or the call may have no time to wait until the client has
// left a follower that hangs.
func (r *Router) noteCall(ctx context.Context, timeout time.Duration, now time.Time) {
	if r.demand.count(now) || timeout <= pipe.MaxSilence || ctx.Value(viaLeaderKey{}) != nil {
		r.DemandLeader(now)
	}
}
