package route

import (
	"context"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/sleep"
)

// Nothing can overtake the bytes that are queued on a TCP connection, and at 1 Mbit/s
// one large value takes longer than a session can wait. So if an urgent call is stuck
// behind a transfer, the router sends a copy on a second connection to the same node.
// The store applies only one of the two, because they have the same id.
//
// The original stays pending, so the first connection alone decides when the client
// leaves the node.

type urgentKey struct{}

// Urgent returns a context for small calls that must not wait behind large values.
func Urgent(ctx context.Context) context.Context {
	return context.WithValue(ctx, urgentKey{}, true)
}

// IsUrgent reports whether ctx derives from a result of Urgent.
func IsUrgent(ctx context.Context) bool { return ctx.Value(urgentKey{}) != nil }

// bypass is the second connection of a Link. It is opened on demand.
type bypass struct {
	// turn has a token while a goroutine uses the fields below.
	turn chan struct{}
	link *Link       // may be nil or closed
	idle *time.Timer // closes link
}

// RoundTripUrgent is like l.RoundTrip, but uses l's bypass too if l is congested. copied
// reports whether it did. The node may then have applied k, whatever the outcome.
func (r *Router) RoundTripUrgent(ctx context.Context, l *Link, k *pipe.Call) (out pipe.Outcome, copied bool) {
	ctx, cancel := context.WithCancel(ctx)
	second := k.Copy()
	secondOut := pipe.NotQueued
	var wg sync.WaitGroup
	wg.Go(func() {
		b := r.awaitBypass(ctx, l, second.Delay)
		if b == nil {
			return
		}
		secondOut = b.RoundTrip(ctx, second, time.Now())
		if secondOut == pipe.Replied {
			cancel()
		}
	})
	out = l.RoundTrip(ctx, k, time.Now())
	cancel()
	wg.Wait()
	if out != pipe.Replied && secondOut == pipe.Replied {
		k.TakeReply(second)
		out = pipe.Replied
	}
	return out, secondOut != pipe.NotQueued
}

// awaitBypass waits for delay, and then until l is congested. It returns l's bypass, or
// nil if ctx is done first.
func (r *Router) awaitBypass(ctx context.Context, l *Link, delay time.Duration) *Link {
	checked := time.Now()
	for sleep.For(ctx, delay+congestionCheck) == nil {
		delay = 0
		// Without a transfer, the node is just busy, and a ping would add to its load.
		moving := l.conn.ProgressedSince(checked)
		checked = time.Now()
		if !moving || !l.congested(ctx) {
			continue
		}
		b, err := r.bypassOf(ctx, l)
		if err == nil {
			return b
		}
		r.Log.Debug("failed to open a second connection", "addr", l.Node.Addr, "err", err)
	}
	return nil
}

// bypassOf returns the bypass of l, and opens it if necessary.
func (r *Router) bypassOf(ctx context.Context, l *Link) (*Link, error) {
	b := &l.bypass
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if b.link == nil || !b.link.Usable() {
		link, err := r.openSeparate(ctx, l.Node)
		if err != nil {
			return nil, err
		}
		b.link = link
		b.idle = time.AfterFunc(bypassIdle, link.Drain)
	}
	if b.link.Timeline.Load() != l.Timeline.Load() { // the ids of l's writes are not valid there
		b.link.Drain()
		return nil, ErrWrongCluster
	}
	b.idle.Reset(bypassIdle)
	return b.link, nil
}

// openSeparate opens a link to n on a new connection, which closes with the link.
func (r *Router) openSeparate(ctx context.Context, n *Node) (*Link, error) {
	cc, err := r.Nodes.Dial(n.Addr)
	if err != nil {
		return nil, err
	}
	conn := &Conn{ClientConn: cc, Node: n}
	conn.OnSilent = func(waited time.Duration) {
		if waited >= bypassSilence {
			conn.CloseStreams(pipe.ErrSilent)
		}
	}
	opened := make(chan attempt, 1)
	running := r.Go(func() {
		defer conn.Close()
		l, err := r.open(ctx, conn)
		opened <- attempt{l, err}
		if err == nil {
			<-l.Gone()
		}
	})
	if !running {
		conn.Close()
		return nil, ErrClosed
	}
	a := <-opened
	return a.l, a.err
}
