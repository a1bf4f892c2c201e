package route

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
)

type (
	directKey  struct{}
	urgentKey  struct{}
	passiveKey struct{}
)

// Direct returns a context for calls that can't wait for the client to leave a follower
// that hangs, although their deadline would allow that.
func Direct(ctx context.Context) context.Context { return context.WithValue(ctx, directKey{}, true) }

// Urgent returns a context for small calls that must not wait behind large values.
func Urgent(ctx context.Context) context.Context { return context.WithValue(ctx, urgentKey{}, true) }

// Passive returns a context for long waits of a client that also sends heartbeats. Those notice a
// silent node, so the waits need no pings.
func Passive(ctx context.Context) context.Context { return context.WithValue(ctx, passiveKey{}, true) }

// demand records for how long a client needs the leader. It is safe for concurrent use.
type demand struct {
	// began is the origin of the times below, which are in nanoseconds.
	began time.Time
	until atomic.Int64
	// calls counts the calls that are not local. counted is the last time at which it
	// became a multiple of busyCalls.
	calls   atomic.Uint64
	counted atomic.Int64
}

// count counts a call. It reports whether that call completes busyCalls in busyWithin.
func (d *demand) count(now time.Time) bool {
	if d.calls.Add(1)%busyCalls != 0 {
		return false
	}
	at := now.Sub(d.began)
	previous := time.Duration(d.counted.Swap(int64(at)))
	return at-previous <= busyWithin
}

// end returns the time until which the client needs the leader.
func (d *demand) end() time.Time { return d.began.Add(time.Duration(d.until.Load())) }

// DemandLeader makes the client need the leader for quietAfter.
func (r *Router) DemandLeader(now time.Time) {
	at := now.Sub(r.demand.began)
	previous := time.Duration(r.demand.until.Swap(int64(at + quietAfter)))
	if previous <= at {
		r.notify()
	}
}

// noteCall demands the leader if the client is busy, because forwarding costs time at both
// nodes, or if a call with the given timeout can't wait for it to leave a follower.
func (r *Router) noteCall(ctx context.Context, timeout time.Duration, now time.Time) {
	if r.demand.count(now) || timeout <= pipe.MaxSilence || ctx.Value(directKey{}) != nil {
		r.DemandLeader(now)
	}
}
