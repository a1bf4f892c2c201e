package route

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
)

// Most programs are quiet: they have a watch and a session, and make few other calls.
// Such a client has one connection, to a random node, which forwards its calls.
//
// A client needs the leader for quietAfter each time that
//
//   - it is busy, because forwarding costs time at both nodes;
//   - a call is late (hedge.go) or must be repeated, because the follower may be at fault;
//   - a call could not wait for the client to leave a follower that hangs.
//
// Its calls then move to the leader, and its watches stay where they are. When the client
// is quiet again, the calls return to the watches.

type directKey struct{}

// Direct returns a context for calls that can't wait for the client to leave a follower
// that hangs, although their deadline would allow that.
func Direct(ctx context.Context) context.Context {
	return context.WithValue(ctx, directKey{}, true)
}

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

// left returns how much longer the client needs the leader. It may be negative.
func (d *demand) left(now time.Time) time.Duration {
	return time.Duration(d.until.Load()) - now.Sub(d.began)
}

// DemandLeader makes the client need the leader for quietAfter.
func (r *Router) DemandLeader(now time.Time) {
	at := now.Sub(r.demand.began)
	previous := time.Duration(r.demand.until.Swap(int64(at + quietAfter)))
	if previous <= at {
		r.notify()
	}
}

// noteCall demands the leader if k, which is not local, is a reason for that.
func (r *Router) noteCall(ctx context.Context, k *pipe.Call, now time.Time) {
	busy := r.demand.count(now)
	hurried := k.Deadline.Sub(now) <= pipe.MaxSilence || ctx.Value(directKey{}) != nil
	if busy || hurried {
		r.DemandLeader(now)
	}
}

// needsLeader reports whether main should be the leader. With TargetFirst it always
// should, because the caller may have chosen a node that is in trouble.
func (r *Router) needsLeader() bool {
	return r.followsLeader() && (r.TargetFirst || r.demand.left(time.Now()) > 0)
}

// settle leaves a quiet client with one link, at the node of its watches. gRPC closes
// the connections that then have no streams.
func (r *Router) settle(main *Link) time.Duration {
	if wait := r.settling.Left(); wait > 0 {
		return wait
	}
	if home := r.home(main); home != main.Node {
		// Even if near is at that node, only a new link shows its current state.
		wanted := func() bool { return main.responds() && !main.failing() && !r.needsLeader() }
		l := r.race([]*Node{home}, &r.settling, wanted, (*Link).hasMajority)
		r.settling.Hold(quietAfter)
		if l != nil {
			r.moving.Reset()
			r.setMain(l)
		}
	}
	near := r.near.Swap(nil)
	if near != nil {
		near.Drain()
	}
	return refreshInterval
}

// home returns the node of the client's watches, or the node that a new watch would use.
func (r *Router) home(main *Link) *Node {
	if main.conn.WatchStreams.Load() > 0 {
		return main.Node
	}
	if n := r.Nodes.watched(); n != nil {
		return n
	}
	if near := r.near.Load(); near != nil {
		return near.Node
	}
	return main.Node
}
