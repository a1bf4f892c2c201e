package route

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// attempt is the result of connecting to one node.
type attempt struct {
	l   *Link
	n   *Node
	err error
}

// race connects to nodes in parallel and returns a link to the first node that
// responds and is accepted by accept. It starts the next attempt after a stagger, or
// as soon as an attempt fails. It returns nil if no node qualifies. After each
// notification, race calls wanted, and also returns nil if wanted returns false.
// wanted and accept may be nil.
//
// If a node asks the client to come back later, race starts no further attempt, and
// sets r.comeBack.
//
// Attempts that are still running when race returns are canceled. A separate
// goroutine cleans them up, so an unreachable address delays no caller.
func (r *Router) race(list []*Node, wanted func() bool, accept func(*Link) bool) *Link {
	ctx, cancel := context.WithCancel(r.ctx)
	results := make(chan attempt, len(list))
	pending := 0
	defer func() {
		cancel()
		r.wg.Go(func() { reap(results, pending) })
	}()
	next := time.NewTimer(dialStagger) // starts the next attempt
	defer next.Stop()
	for due := true; len(list) > 0 || pending > 0; {
		if due && len(list) > 0 {
			n := list[0]
			list = list[1:]
			pending++
			r.wg.Go(func() { results <- r.try(ctx, n) })
			next.Reset(r.stagger(pending))
			due = false
		}
		select {
		case <-next.C:
			if wanted != nil && !wanted() {
				return nil
			}
			due = true
		case a := <-results:
			pending--
			if a.l != nil && (wanted == nil || wanted()) && (accept == nil || accept(a.l)) {
				return a.l
			}
			if a.l != nil {
				a.l.Close(errLeft)
			}
			if shed, ok := a.err.(*shedError); ok {
				list = nil
				r.comeBack = time.Now().Add(shed.pause + rand.N(shed.pause*r.Patience.Factor()))
			}
			due = true
		case <-r.recheck:
			if wanted != nil && !wanted() {
				r.notify()
				return nil
			}
		case <-r.ctx.Done():
			return nil
		}
	}
	return nil
}

// stagger returns the time until the next attempt, while pending attempts are
// unanswered.
func (r *Router) stagger(pending int) time.Duration {
	if pending > 1 {
		return slowStagger * r.Patience.Factor()
	}
	return dialStagger * r.Patience.Factor()
}

// reap closes the links of attempts that lost the race.
func reap(results chan attempt, pending int) {
	for range pending {
		if a := <-results; a.l != nil {
			a.l.Close(pipe.ErrDrained)
		}
	}
}

// try opens a pipe to n and requests the node's identity. A node counts as alive
// only after it responds, because a connection only proves that its kernel is
// running. If the attempt fails, try closes the connection, so that the next
// attempt is not delayed by the backoff of gRPC or TCP.
func (r *Router) try(ctx context.Context, n *Node) attempt {
	conn, err := r.Nodes.conn(n)
	if err != nil {
		return attempt{n: n, err: err}
	}
	timeout := dialTimeout * r.Patience.Factor()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	l, err := r.open(ctx, conn)
	if err == nil {
		err = r.handshake(ctx, l)
	}
	if err == nil {
		l.Monitor(&conn.Monitor)
		if r.Nodes.markAlive(n, l.NodeID.Load()) {
			r.Patience.Raise()
		}
		return attempt{l: l, n: n}
	}
	if l != nil {
		l.Close(errLeft)
	}
	if err == errNoAnswer {
		err = noAnswerError(timeout, n.accepted.Load())
	}
	switch shed := asShed(err); {
	case shed != nil:
		r.Log.Debug("node is busy", "addr", n.Addr, "pause", shed.pause)
		r.Patience.Raise()
		r.Nodes.markShed(n, shed)
		err = shed
	case errors.Is(ctx.Err(), context.Canceled):
		r.Nodes.closeUnready(conn)
	case errors.Is(err, ErrWrongCluster):
		r.Log.Warn("rejected node", "addr", n.Addr, "reason", err)
		r.Nodes.markFailed(conn, err)
	default:
		r.Log.Debug("node does not respond", "addr", n.Addr, "err", err)
		r.Nodes.markFailed(conn, err)
	}
	return attempt{n: n, err: err}
}

// open opens the stream. ctx limits only the opening, not the stream. If open
// succeeds, the caller must close the link.
func (r *Router) open(ctx context.Context, conn *Conn) (*Link, error) {
	p, err := pipe.Open(ctx, r.ctx, conn.ClientConn, &r.buffers)
	if err != nil && ctx.Err() != nil {
		return nil, errNoAnswer
	}
	if err != nil {
		return nil, err
	}
	l := &Link{Pipe: p, Node: conn.Node, conn: conn}
	l.OnHeader = func(h *doozerpb.Header) error { return r.handleHeader(l, h) }
	l.OnDown = func(cause error) { r.linkDown(l, cause) }
	l.Run(&r.wg)
	return l, nil
}

// errNoAnswer means that an attempt timed out. try replaces it with a noAnswerError.
var errNoAnswer = errors.New("no answer")

// handshake requests the node's identity. The response's header has the cluster,
// the epoch and the leader. The client therefore knows about a restore before it
// sends a write to the restored store.
func (r *Router) handshake(ctx context.Context, l *Link) error {
	now := time.Now()
	k := &pipe.Call{Verb: pipe.VerbSelf}
	k.SetDeadline(ctx, now, dialTimeout)
	switch l.RoundTrip(ctx, k, now) {
	case pipe.Replied:
	case pipe.Broken, pipe.Unsent:
		return k.Cause
	default:
		return errNoAnswer
	}
	var res doozerpb.SelfResponse
	nodeErr, err := k.Decode(&res)
	l.Node.progressMs.Store(res.GetProgressMs())
	if err == nil && nodeErr != nil {
		err = r.NodeError(nodeErr)
	}
	return err
}
