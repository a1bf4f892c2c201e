package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// wait returns when ready returns true, or with an error if the client is closed or waiting would
// not help. final decides that after a search that found no node.
//
// If the nodes deny a client that was connected before, wait returns the denial, as a call on the
// old connection would have. It waits for the second search, because the first may have begun
// before the call, and so before the caller got its rights. The same goes for ErrReplaced.
func (r *Router) wait(ctx context.Context, ready func() bool, final func(failed error) bool) error {
	for searches := 0; ; searches++ {
		changed, failed := r.lastSearch() // before ready, so that no change is missed
		switch {
		case ready():
			return nil
		case failed != nil && final(failed):
			return failed
		case searches >= 2 && errors.Is(failed, ErrDenied) && r.routes.Load().main.link != nil:
			return failed
		case searches >= 2 && errors.Is(failed, ErrReplaced):
			return failed
		case r.ctx.Err() != nil:
			return ErrClosed
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// isMixedClusters reports whether err means that the target names several clusters.
func isMixedClusters(err error) bool { return errors.Is(err, errMixedClusters) }

// lastSearch returns the result of the last search for a node, and a channel that is
// closed when there is another result.
func (r *Router) lastSearch() (changed <-chan struct{}, failed error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed.Next(), r.searchErr
}

// Connected reports whether writes and linearizable reads have a node.
func (r *Router) Connected() bool { return r.Choose(false) != nil }

// Outage returns why the client has no node that is in contact with a majority, or nil.
func (r *Router) Outage() error {
	main := r.routes.Load().main.link.view()
	switch {
	case main.healthy():
		return nil
	case !main.open():
		return r.Nodes.NoNodeError()
	case main.down():
		return fmt.Errorf("%w: %s does not respond", ErrUnreachable, main.node.Addr)
	}
	return r.NodeError(&doozerpb.Error{Code: doozerpb.Code_NO_QUORUM, Message: main.node.Addr + " has no contact with a majority"})
}

// Stepped returns a channel that is closed when the router has next looked at its links. The
// result of Outage may have changed then.
func (r *Router) Stepped() <-chan struct{} { return r.stepped.Next() }

// AwaitNode waits until calls have a node, or all nodes have failed.
func (r *Router) AwaitNode(ctx context.Context) error {
	return r.wait(ctx, r.Connected, func(failed error) bool { return !mayBeBusy(failed) })
}

// AwaitCluster waits until the target's cluster is known. Calls on a link don't need
// AwaitCluster, because they get no link before that. It fails if the store was replaced.
func (r *Router) AwaitCluster(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if _, failed := r.lastSearch(); errors.Is(failed, ErrReplaced) {
		return failed
	}
	err := r.wait(ctx, func() bool { return r.routes.Load().main.link != nil }, isMixedClusters)
	if cause := ctx.Err(); err != nil && err == cause {
		reason := r.Nodes.NoNodeError()
		return &MultiError{Text: reason.Error(), Errs: []error{reason, cause}}
	}
	return err
}

// Pick returns the link for a local or other call. It waits until there is a node, or
// the nodes deny the client.
func (r *Router) Pick(ctx context.Context, local bool, deadline time.Time) (*Link, error) {
	l := r.Choose(local)
	if l != nil {
		return l, nil
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err := r.wait(ctx, func() bool {
		l = r.Choose(local)
		return l != nil
	}, isMixedClusters)
	return l, err
}

// Choose returns a usable link for a local or other call, or nil.
func (r *Router) Choose(local bool) *Link {
	to := r.routes.Load()
	if secondary := to.secondary.link; local && secondary != nil && secondary.Usable() {
		return secondary
	}
	if main := to.main.link; main != nil && main.Usable() && (!local || to.localAtMain) {
		return main
	}
	return nil
}

// LinkTo returns a usable link to n, or nil. A nil n stands for the node that calls
// go to.
func (r *Router) LinkTo(n *Node) *Link {
	for _, l := range slices.Backward(r.routes.Load().links()) {
		if l.Usable() && (n == nil || n == l.Node) {
			return l
		}
	}
	return nil
}

// StreamConn returns the connection for a watch or log. It prefers the
// node of secondary or main if local reads may go to it. With TargetFirst, nodes of the
// target that are not suspects come next. All other nodes follow, connected ones
// first. It returns avoid only if there is no other node.
func (r *Router) StreamConn(avoid *Node) (*Conn, error) {
	for _, l := range r.routes.Load().links() {
		if l.view().staysOpen() && l.Node != avoid && r.mode.allowsLocalReadsAt(l.Node) {
			return r.Nodes.conn(l.Node)
		}
	}
	nodes := r.Nodes.order(avoid, func(n *Node) bool { return r.mode.targetFirst && n.inTarget })
	return r.Nodes.conn(nodes[0])
}

// ReportBroken records that a watch or log failed on conn. It does nothing if calls
// use conn, because their pipe fails too if conn is at fault.
func (r *Router) ReportBroken(conn *Conn, err error) {
	if l := r.LinkTo(conn.Node); l == nil || l.conn != conn {
		r.Nodes.markFailed(conn, err)
	}
}

// A WatchPhase is the state of the watches that receive a message.
type WatchPhase int

const (
	WatchStarting WatchPhase = iota // waits for its node to contact a majority
	WatchRunning                    // receives changes
)

// CheckWatch processes the header of a message that watches received on conn. It
// returns an error if they must move to another node.
//
// A watch that is starting needs a majority, and so does every watch of a client that
// stays. If their node has none, main first moves to a node that has one, and the
// watches follow with the next message.
func (r *Router) CheckWatch(conn *Conn, h *doozerpb.Header, phase WatchPhase) error {
	if err := r.Cluster.Check(h); err != nil {
		return err
	}
	switch main := r.Choose(false); {
	case main == nil || r.mode.stay == "" && phase == WatchRunning:
	case main.conn == conn:
		r.update(main, func(s *Status) { s.Age = ageOf(h) })
	case ageOf(h) >= staleAge && main.Status().hasMajority():
		return errUnwanted
	}
	return nil
}

// ReportNoMajority records that l's node failed a call that needs a majority. moved is
// closed when calls go to another node.
func (r *Router) ReportNoMajority(l *Link) (moved <-chan struct{}) {
	r.update(l, func(s *Status) { s.refusedCall = true })
	return r.moved(l)
}

// ReportUnusable records that l's node can't serve any calls because of err. moved is
// closed when calls go to another node.
func (r *Router) ReportUnusable(l *Link, err error) (moved <-chan struct{}) {
	r.Nodes.markSuspect(l.Node, err)
	r.update(l, func(s *Status) { s.goingAway = true })
	return r.moved(l)
}

// moved returns a channel that is closed when main changes. It is already closed if
// main is not l any more.
func (r *Router) moved(l *Link) <-chan struct{} {
	changed := r.changed.Next()
	if main := r.Choose(false); main != l && main != nil {
		done := make(chan struct{})
		close(done)
		return done
	}
	return changed
}
