package route

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// A node may respond to pings and still not complete a call. A follower whose disk hangs
// forwards a write, but never applies it. And nothing can overtake the bytes that are queued
// on a TCP connection: at 1 Mbit/s, one large value takes longer than a session can wait.
// So a late call may get a copy (see treat). The store applies only one of the two, because
// they have the same id.

// Result is the result of RoundTrip.
type Result struct {
	Outcome pipe.Outcome
	// Link is the link to the node that the outcome is about.
	Link *Link
	// Copied reports whether a copy was sent. The store may then have applied the call,
	// whatever the outcome.
	Copied bool
}

// RoundTrip makes one attempt of k on l, and sends a copy on another link if that may help.
func (r *Router) RoundTrip(ctx context.Context, l *Link, k *pipe.Call, now time.Time) Result {
	if k.Local {
		return Result{Outcome: l.RoundTrip(ctx, k, now), Link: l}
	}
	r.noteCall(ctx, k.Deadline.Sub(now), now)
	due := k.Due(now)
	patience := min(lateAfter, k.Deadline.Sub(due)/4)
	k.Patience = patience
	k.Passive = k.Verb == pipe.VerbAwait && ctx.Value(passiveKey{}) != nil
	// A heartbeat may be waiting for the client id of a registration.
	k.Urgent = k.Verb == pipe.VerbRegister || ctx.Value(urgentKey{}) != nil
	if k.Urgent {
		k.Patience = min(patience, lateCheck)
	}
	out := l.RoundTrip(ctx, k, now)
	if out != pipe.Pending {
		return Result{Outcome: out, Link: l}
	}
	c := &late{r: r, first: l, call: k, copy: k.Copy(), due: due, patience: patience}
	return c.wait(ctx)
}

// late is a call that is pending on first. The goroutine of its caller owns the fields
// from second on.
type late struct {
	r          *Router
	first      *Link
	call, copy *pipe.Call
	due        time.Time
	patience   time.Duration
	// second is the link on which the copy is pending, or nil.
	second *Link
	copied bool
	// detour is the last value of lateCall.detour, and passedSince the start of passed.
	detour      bool
	passedSince time.Time
}

// wait follows the policy until the call has an outcome.
func (c *late) wait(ctx context.Context) Result {
	defer c.withdrawCopy()
	for {
		changed := c.r.changed.Next()
		finished, again := c.step(time.Now())
		select {
		case out := <-c.call.Done():
			if out != pipe.Replied && c.second != nil && c.second.Node != c.first.Node {
				return c.handOver(ctx)
			}
			return Result{Outcome: out, Link: c.first, Copied: c.copied}
		case <-ctx.Done():
			return Result{Outcome: c.first.Withdraw(c.call), Link: c.first, Copied: c.copied}
		case out := <-c.copy.Done():
			second := c.second
			c.second = nil
			if out == pipe.Replied {
				c.first.Withdraw(c.call)
				c.call.TakeReply(c.copy)
				if second.Node == c.first.Node {
					second = c.first // what the caller reports about a bypass concerns its node
				}
				return Result{Outcome: out, Link: second, Copied: true}
			}
		case <-changed:
		case <-finished:
		case <-again:
		}
	}
}

// handOver makes the copy the original. Another attempt would send the request once more.
func (c *late) handOver(ctx context.Context) Result {
	next := &late{r: c.r, first: c.second, call: c.copy, copy: c.copy.Copy(), due: time.Now(), patience: c.patience, copied: true}
	c.second = nil
	defer c.call.TakeReply(c.copy)
	return next.wait(ctx)
}

// step applies the next remedy. The one after it is due when either channel is ready.
func (c *late) step(now time.Time) (finished <-chan struct{}, again <-chan time.Time) {
	main := c.r.Choose(false)
	found, bypass := c.first.aided(now, c.call.Urgent)
	next, demand := treat(c.state(now, main, found))
	if demand {
		c.r.DemandLeader(now)
	}
	switch {
	case next == awaitMove:
		return nil, nil
	case next == probe:
		return c.r.assist(c.first, c.probe), nil
	case next == copyToMain:
		c.sendCopy(main, now)
	case next == copyToBypass && bypass != nil:
		c.sendCopy(bypass, now)
	case next == copyToBypass:
		return c.r.assist(c.first, c.openBypass), nil
	}
	return nil, time.After(lateCheck)
}

// state returns what the policy needs to know. main may be nil.
func (c *late) state(now time.Time, main *Link, found condition) lateCall {
	k, s := c.call, c.first.Status()
	if !c.detour || found == congested {
		c.passedSince = now
	}
	c.detour = main != nil && main != c.first && main != c.second
	return lateCall{
		overdue: now.Sub(c.due), patience: c.patience,
		write: k.IsWrite(), large: k.Length() > maxCopy, waits: k.Verb == pipe.VerbAwait,
		urgent:    k.Urgent && c.second == nil,
		condition: found,
		moving:    c.first.conn.ProgressedSince(now.Add(-lateAfter)),
		ousted:    s.Stale() || s.hasLed,
		crowded:   s.crowding > 0 && c.r.mode.stay == "" && !c.r.mode.needsLeader(c.r.demand.end(), now),
		detour:    c.detour, passed: now.Sub(c.passedSince),
	}
}

// sendCopy moves the copy to l, unless the id of a write is not valid there.
func (c *late) sendCopy(l *Link, now time.Time) {
	if l.Timeline() != c.first.Timeline() {
		return
	}
	c.withdrawCopy()
	if l.Offer(c.copy, now) {
		c.second = l
		c.copied = true
	}
}

func (c *late) withdrawCopy() {
	if c.second != nil {
		c.second.Withdraw(c.copy)
		c.second = nil
	}
}

// aid holds the probe and the bypass that the late calls of a link share.
type aid struct {
	// busy is closed when the probe or dial that runs has finished. It is nil if none runs.
	busy chan struct{}
	// condition was found at the time at.
	condition condition
	at        time.Time
	// bypass is a second connection to the node, or nil. idle closes it.
	bypass *Link
	idle   *time.Timer
}

// aided returns the recent condition of l, and its bypass if the condition calls for one.
func (l *Link) aided(now time.Time, urgent bool) (found condition, bypass *Link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := &l.aid
	if age := now.Sub(a.at); age >= trustFor || age >= lateCheck && (urgent || a.condition != keepsUp) {
		return unprobed, nil
	}
	if a.condition != congested || a.bypass == nil || !a.bypass.Usable() {
		return a.condition, nil
	}
	a.idle.Reset(quietAfter)
	return congested, a.bypass
}

// assist runs fn in the background and records its results, unless other work for l's late
// calls runs. It returns a channel that is closed when either has finished.
func (r *Router) assist(l *Link, fn func() (found condition, bypass *Link)) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := &l.aid
	if a.busy != nil {
		return a.busy
	}
	a.busy = make(chan struct{})
	r.Go(func() {
		found, bypass := fn()
		l.mu.Lock()
		defer l.mu.Unlock()
		if bypass != nil {
			a.bypass = bypass
			a.idle = time.AfterFunc(quietAfter, bypass.Drain)
		}
		a.condition = found
		a.at = time.Now()
		close(a.busy)
		a.busy = nil
	})
	return a.busy
}

// probe finds out the condition of the link. A linearizable read shows that the node reaches
// the leader, and has applied all committed writes.
func (c *late) probe() (condition, *Link) {
	r, l := c.r, c.first
	began := time.Now()
	moving := l.conn.ProgressedSince(began.Add(-lateAfter))
	if moving && r.ping(r.ctx, l, lateAfter) != nil && l.conn.ProgressedSince(began) {
		return congested, nil
	}
	if r.ask(r.ctx, l, c.patience/2, pipe.VerbRev, &doozerpb.RevResponse{}) != nil {
		return behind, nil
	}
	return keepsUp, nil
}

// openBypass opens a bypass. If that fails, the next attempt needs another probe.
func (c *late) openBypass() (condition, *Link) {
	ctx, cancel := context.WithDeadline(c.r.ctx, c.copy.Deadline)
	defer cancel()
	bypass, err := c.r.openSeparate(ctx, c.first.Node)
	if err != nil {
		c.r.Log.Debug("failed to open a second connection", "addr", c.first.Node.Addr, "err", err)
		return unprobed, nil
	}
	return congested, bypass
}
