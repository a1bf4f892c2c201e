package route

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
)

// Nothing can overtake the bytes that are queued on a TCP connection, and at 1 Mbit/s
// one large value takes longer than a session can wait. So if an urgent call is stuck
// behind a transfer, the router sends a copy on a second connection to the same node.
//
// The original stays pending, so the first connection alone decides when the client
// leaves the node.

type urgentKey struct{}

// Urgent returns a context for small calls that must not wait behind large values.
func Urgent(ctx context.Context) context.Context {
	return context.WithValue(ctx, urgentKey{}, true)
}

// isUrgent reports whether ctx derives from a result of Urgent.
func isUrgent(ctx context.Context) bool { return ctx.Value(urgentKey{}) != nil }

// bypass is the second connection of a Link. It is opened on demand.
type bypass struct {
	// turn has a token while a goroutine uses the fields below.
	turn chan struct{}
	link *Link       // may be nil or closed
	idle *time.Timer // closes link
}

// bypassIfCongested returns l's bypass if l is congested by a transfer that has made
// progress since the given time, and otherwise nil.
func (r *Router) bypassIfCongested(ctx context.Context, l *Link, since time.Time) *Link {
	// Without a transfer, the node is just busy, and a ping would add to its load.
	if !l.conn.ProgressedSince(since) || !l.congested(ctx) {
		return nil
	}
	b, err := r.bypassOf(ctx, l)
	if err != nil {
		r.Log.Debug("failed to open a second connection", "addr", l.Node.Addr, "err", err)
	}
	return b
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
