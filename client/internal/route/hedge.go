package route

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// A node may respond to pings and still not complete a call. For example, a follower
// whose disk hangs forwards a write, but never applies it. So the router hedges: it sends
// a copy of a late call to the leader, or of an urgent call over a bypass (bypass.go).
// The store applies only one of the two, because they have the same id.
//
// The original stays pending, and the first response counts.

// Result is the result of RoundTrip.
type Result struct {
	Outcome pipe.Outcome
	// Link is the link to the node that the outcome is about.
	Link *Link
	// Copied reports whether a copy was sent. The store may then have applied the call,
	// whatever the outcome.
	Copied bool
}

// RoundTrip is like l.RoundTrip, but sends a copy of k on another link if that may help.
func (r *Router) RoundTrip(ctx context.Context, l *Link, k *pipe.Call, now time.Time) Result {
	// A heartbeat may be waiting for the client id of a registration.
	urgent := k.Verb == pipe.VerbRegister || isUrgent(ctx)
	timed := false
	if !k.Local && r.followsLeader() {
		r.noteCall(ctx, k, now)
		// If the leader changes, supersede moves the calls of a client that still needs it.
		direct := l.leads() && r.demand.left(now) > quietAfter/2
		timed = !direct && k.Verb != pipe.VerbAwait
	}
	if !urgent && !timed {
		return Result{Outcome: l.RoundTrip(ctx, k, now), Link: l}
	}
	h := &hedge{r: r, first: l, call: k.Copy(), urgent: urgent, timed: timed}
	return h.roundTrip(ctx, k, now)
}

// hedge is the copy of a call that is pending on first.
type hedge struct {
	r      *Router
	first  *Link
	call   *pipe.Call
	urgent bool // the copy may use a bypass
	timed  bool // the copy may go to the leader
	// patience is the time after which an overdue original is late.
	patience time.Duration
}

// roundTrip sends k, the original. It needs no goroutine unless k is overdue.
func (h *hedge) roundTrip(ctx context.Context, k *pipe.Call, now time.Time) Result {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	due := k.Due(now)
	h.patience = min(lateAfter, k.Deadline.Sub(due)/4)
	second := make(chan Result, 1)
	overdue := time.AfterFunc(due.Sub(now)+min(h.patience, congestionCheck), func() {
		res := h.send(ctx, now, due.Add(h.patience))
		if res.Outcome == pipe.Replied {
			cancel()
		}
		second <- res
	})
	res := Result{Outcome: h.first.RoundTrip(ctx, k, now), Link: h.first}
	if overdue.Stop() {
		return res
	}
	cancel()
	other := <-second
	if res.Outcome != pipe.Replied && other.Outcome == pipe.Replied {
		k.TakeReply(h.call)
		res = other
	}
	res.Copied = other.Outcome != pipe.NotQueued
	return res
}

// send sends the copy as soon as there is a link for it, unless ctx is done first. sent
// and late are the times at which the original was sent, and at which it is late.
func (h *hedge) send(ctx context.Context, sent, late time.Time) Result {
	checked := sent
	crowded := h.first.crowding > 0 && !h.r.needsLeader()
	for ctx.Err() == nil {
		changed, _ := h.r.round()
		now := time.Now()
		if h.timed && crowded && !now.Before(late) {
			// One slow sync must not send thousands of clients to the leader at once.
			crowded = false
			if h.keepsUp(ctx) || ctx.Err() != nil {
				late = late.Add(pipe.MaxSilence)
			}
		}
		if h.timed && !now.Before(late) {
			h.r.DemandLeader(now)
			if l := h.leader(ctx); l != nil {
				return Result{Outcome: l.RoundTrip(ctx, h.call, time.Now()), Link: l}
			}
		}
		if h.urgent {
			if b := h.r.bypassIfCongested(ctx, h.first, checked); b != nil {
				return Result{Outcome: b.RoundTrip(ctx, h.call, time.Now()), Link: h.first}
			}
		}
		checked = now
		select {
		case <-changed:
		case <-time.After(congestionCheck):
		case <-ctx.Done():
		}
	}
	return Result{Outcome: pipe.NotQueued}
}

// leader returns the link to the leader if the copy should use it now, and otherwise nil.
func (h *hedge) leader(ctx context.Context) *Link {
	l := h.r.Choose(false)
	if l == nil || l == h.first || !l.leads() || h.call.Length() > maxCopy {
		return nil
	}
	if l.Timeline.Load() != h.first.Timeline.Load() { // the id of a write is not valid there
		return nil
	}
	// If the whole cluster is slow, a copy would only delay the next write.
	if h.keepsUp(ctx) || ctx.Err() != nil {
		return nil
	}
	// A second download of a large value would take half of the link from the first.
	if !h.call.IsWrite() && h.first.conn.ProgressedSince(time.Now().Add(-congestedAfter)) {
		return nil
	}
	return l
}

// keepsUp reports whether the original's node completes a linearizable read in time.
// For that, it must reach the leader and have applied all committed writes.
func (h *hedge) keepsUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, h.patience/2)
	defer cancel()
	return h.r.ask(ctx, h.first, pipe.VerbRev, &doozerpb.RevResponse{}) == nil
}
