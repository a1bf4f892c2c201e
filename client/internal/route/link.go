package route

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Link is a pipe and the node that it is connected to.
type Link struct {
	*pipe.Pipe
	Node *Node
	conn *Conn

	mu      sync.Mutex // acquired after the mutex of the pipe
	status  Status
	hedging hedgeResources
}

// Status is the last known state of the node of a link.
type Status struct {
	// ID is the node's id, from the latest header.
	ID uint64
	// Leader is the leader that this header names, or 0.
	Leader uint64
	// Age is the time for which the node has lacked a majority, from the same header.
	Age time.Duration
	// hasLed reports whether the node has named itself as the leader on this link.
	hasLed bool
	// goingAway reports whether the node shuts down, or can't serve any calls.
	goingAway bool
	// refusedCall reports whether the node has failed a call that needs a majority since the last
	// search for another node.
	refusedCall bool
	// closed reports whether the link has closed.
	closed bool
	// progressInterval is the interval of progress marks that the node suggests. It grows with the
	// number of the node's clients, so the policy uses it to tell how crowded the node is.
	progressInterval time.Duration
	// rtt is the shortest round trip, since a busy node is not farther away. It is zero
	// during the handshake.
	rtt time.Duration
}

// Stale reports whether the node has lost contact with the majority.
func (s Status) Stale() bool { return s.Age >= staleAge }

// hasMajority reports whether the node is in contact with a leader.
func (s Status) hasMajority() bool { return s.Leader != 0 && !s.Stale() }

// ageOf returns the time for which the sender of h has lacked a majority. The age of its
// data doesn't count, because that also grows with the distance to the other nodes.
func ageOf(h *doozerpb.Header) time.Duration {
	return time.Duration(h.GetAgeMs()-min(h.GetExtraAgeMs(), h.GetAgeMs())) * time.Millisecond
}

// Status returns the state of l's node.
func (l *Link) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.status
}

// view returns the state of l, which may be nil, for the policy.
func (l *Link) view() linkView {
	if l == nil {
		return linkView{}
	}
	return linkView{link: l, conn: l.conn, node: l.Node, Status: l.Status(), silent: l.conn.Silence() > 0}
}

// update changes the status of l, and has the policy look at it if that can matter.
func (r *Router) update(l *Link, change func(*Status)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.status
	change(&l.status)
	if before.Stale() == l.status.Stale() {
		before.Age = l.status.Age
	}
	if before != l.status {
		r.notify()
	}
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
	l.OnHeader = func(h *doozerpb.Header) error { return r.handleHeader(l, h) }
	l.OnClose = func(cause error) { r.handleClose(l, cause) }
	l.OnGoingAway = func() { r.update(l, func(s *Status) { s.goingAway = true }) }
	l.Run(&r.wg, &conn.SilenceMonitor)
	if err := r.ping(ctx, l, dialTimeout); err != nil {
		l.Close(errUnwanted)
		return nil, err
	}
	return l, nil
}

// openSeparate opens a link to n on a new connection, which closes with the link. The
// caller is a goroutine that Close waits for.
func (r *Router) openSeparate(ctx context.Context, n *Node) (*Link, error) {
	cc, err := r.Nodes.Dial(n.Addr)
	if err != nil {
		return nil, err
	}
	conn := &Conn{Node: n}
	conn.ClientConn = cc
	conn.OnSilent = func(waited time.Duration) {
		if waited >= pipe.MaxSilence {
			conn.CloseStreams(pipe.ErrSilent)
		}
	}
	l, err := r.open(ctx, conn)
	r.wg.Go(func() {
		if err == nil {
			<-l.Gone()
		}
		conn.Close()
	})
	return l, err
}

// handleHeader processes the header of a message from l.
func (r *Router) handleHeader(l *Link, h *doozerpb.Header) error {
	if err := r.Cluster.Check(h); err != nil {
		return err
	}
	if len(h.GetClusterId()) == 0 && l.Status().rtt == 0 && len(r.Cluster.ID()) > 0 {
		return errNoCluster // an idle link would never show that it has founded another one
	}
	r.update(l, func(s *Status) {
		s.ID = h.GetNode()
		s.Leader = h.GetLeader()
		s.Age = ageOf(h)
		s.hasLed = s.hasLed || s.Leader == s.ID
	})
	return nil
}

// handleClose discards l's connection if l has failed after its handshake.
func (r *Router) handleClose(l *Link, cause error) {
	onPurpose := errors.Is(cause, pipe.ErrDrained) || errors.Is(cause, errUnwanted) || r.ctx.Err() != nil
	if !onPurpose && l.Status().rtt > 0 {
		r.Log.Info("disconnected from node", "addr", l.Node.Addr, "reason", cause)
		r.Nodes.detach(l.conn, cause)
		r.wg.Go(func() { l.conn.Close() }) // it may wait behind an upload
	}
	r.update(l, func(s *Status) { s.closed = true })
}

// ping renews the status of l.
func (r *Router) ping(ctx context.Context, l *Link, timeout time.Duration) error {
	began := time.Now()
	var self doozerpb.SelfResponse
	if err := r.ask(ctx, l, timeout, pipe.VerbSelf, &self); err != nil {
		return err
	}
	rtt := max(time.Since(began), 1)
	r.update(l, func(s *Status) {
		s.progressInterval = time.Duration(self.GetProgressMs()) * time.Millisecond
		s.rtt = min(cmp.Or(s.rtt, rtt), rtt)
	})
	return nil
}

// ask sends a request without arguments to l.
func (r *Router) ask(ctx context.Context, l *Link, timeout time.Duration, verb pipe.Verb, res proto.Message) error {
	now := time.Now()
	k := &pipe.Call{Verb: verb, Urgent: true, Deadline: now.Add(timeout)}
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
