package route

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/backoff"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// attempt is the result of connecting to one node.
type attempt struct {
	l   *Link
	err error
}

// anyLink makes race accept the first node that responds.
func anyLink(*Link) bool { return true }

// race connects to nodes in parallel and returns a link to the first node that
// responds and for which accept returns true. It starts the next attempt after
// a stagger, or as soon as an attempt fails. It returns nil if no node qualifies, or as
// soon as wanted returns false. If a node asks the client to come back later, race
// starts no further attempt, and holds pause for that time.
//
// Attempts that are still running when race returns are canceled. They clean up after
// themselves, so an unreachable address delays no caller.
func (r *Router) race(list []*Node, pause *backoff.Backoff, wanted func() bool, accept func(*Link) bool) *Link {
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	defer r.notify() // in place of the notifications that race has received
	results := make(chan attempt)
	pending := 0
	var next <-chan time.Time // starts the next attempt; nil if that is due
	for (len(list) > 0 || pending > 0) && ctx.Err() == nil && wanted() {
		if next == nil && len(list) > 0 {
			n := list[0]
			list = list[1:]
			r.wg.Go(func() {
				a := r.try(ctx, n)
				select {
				case results <- a:
				case <-ctx.Done():
					if a.l != nil {
						a.l.Close(errLeft)
					}
				}
			})
			next = time.After(dialStagger)
			pending++
			if pending > 1 {
				next = time.After(slowStagger)
			}
		}
		select {
		case <-next:
			next = nil
		case a := <-results:
			pending, next = pending-1, nil
			if a.l != nil && wanted() && accept(a.l) {
				return a.l
			}
			if a.l != nil {
				a.l.Close(errLeft)
			}
			if shed, ok := a.err.(*shedError); ok {
				list = nil
				pause.Hold(shed.pause + rand.N(shedSpread*shed.pause))
			}
		case <-r.recheck:
		case <-ctx.Done():
		}
	}
	return nil
}

// try connects to n, and records the result in the table of nodes. A node counts as
// alive only after it responds, because a connection only proves that its kernel is
// running.
func (r *Router) try(ctx context.Context, n *Node) attempt {
	conn, err := r.Nodes.conn(n)
	if err != nil {
		return attempt{err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	l, err := r.open(ctx, conn)
	switch shed := asShed(err); {
	case err == nil:
		conn.failures.Store(0)
		r.Nodes.markAlive(n, l.NodeID.Load())
	case shed != nil:
		r.Log.Debug("node is busy", "addr", n.Addr, "pause", shed.pause)
		r.Nodes.markShed(n, shed)
		err = shed
	case errors.Is(ctx.Err(), context.Canceled): // the next search can use conn
	case mayBeBusy(err) && conn.failures.Add(1) < dialAttempts:
		r.Nodes.markSuspect(n, err)
	case errors.Is(err, ErrWrongCluster):
		r.Log.Warn("rejected node", "addr", n.Addr, "reason", err)
		r.Nodes.markFailed(conn, err)
	default:
		r.Log.Debug("node does not respond", "addr", n.Addr, "err", err)
		r.Nodes.markFailed(conn, err)
	}
	return attempt{l, err}
}

// open opens a pipe and requests the node's identity. The response's header has the
// cluster, the timeline and the leader. The client therefore knows about a restore before
// it sends a write to the restored store. ctx limits only the opening, not the pipe.
func (r *Router) open(ctx context.Context, conn *Conn) (*Link, error) {
	p, err := pipe.Open(ctx, r.ctx, conn.ClientConn)
	if err != nil && ctx.Err() != nil {
		return nil, errNoAnswer
	}
	if err != nil {
		return nil, err
	}
	l := &Link{Pipe: p, Node: conn.Node, conn: conn}
	l.bypass.turn = make(chan struct{}, 1)
	l.OnHeader = func(h *doozerpb.Header) error { return r.handleHeader(l, h) }
	l.OnClose = func(cause error) { r.linkClosed(l, cause) }
	l.OnDown = r.notify
	l.Run(&r.wg, &conn.Monitor)
	var self doozerpb.SelfResponse
	if err := r.ask(ctx, l, pipe.VerbSelf, &self); err != nil {
		l.Close(errLeft)
		return nil, err
	}
	l.established.Store(true)
	l.crowding = time.Duration(self.GetProgressMs()) * time.Millisecond
	return l, nil
}

// ask sends a request without arguments to l, and waits for at most dialTimeout.
func (r *Router) ask(ctx context.Context, l *Link, verb pipe.Verb, res proto.Message) error {
	now := time.Now()
	k := &pipe.Call{Verb: verb}
	k.SetDeadline(ctx, now, dialTimeout)
	switch l.RoundTrip(ctx, k, now) {
	case pipe.Replied:
	case pipe.Broken, pipe.Unsent:
		return k.Cause
	default:
		return errNoAnswer
	}
	nodeErr, err := k.Decode(pipe.Into(res))
	if err == nil && nodeErr != nil {
		err = r.NodeError(nodeErr)
	}
	return err
}
