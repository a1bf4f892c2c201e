package route

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
)

// Link is a pipe and the node that it is connected to.
type Link struct {
	*pipe.Pipe
	Node *Node
	conn *Conn
	// established is set after the handshake, and lacksMajority when the node failed a
	// call that needs a majority.
	established, lacksMajority atomic.Bool
	// hasLed reports whether the node has ever named itself as the leader on this link.
	hasLed atomic.Bool
	// crowding is SelfResponse.progress_ms, which grows with the node's clients.
	crowding time.Duration
	// rtt is the shortest round trip that was measured, or 0. Only search uses it.
	rtt time.Duration
	// bypass lets urgent calls overtake a transfer.
	bypass bypass
}

// responds reports whether l accepts calls and its node is not silent.
func (l *Link) responds() bool { return l.Usable() && !l.conn.Silent() }

// staysOpen reports whether l accepts calls and its node is not shutting down.
func (l *Link) staysOpen() bool { return l.Usable() && !l.GoingAway.Load() }

// failing reports whether there is a reason to leave l's node.
func (l *Link) failing() bool {
	return l.conn.overdue.Load() || l.GoingAway.Load() || l.lacksMajority.Load() || l.Stale()
}

// Stale reports whether the node has lost contact with the majority.
func (l *Link) Stale() bool { return isStale(l.Age.Load()) }

// isStale reports whether the age in a header is too high.
func isStale(ageMs uint64) bool { return ageMs >= uint64(staleAge.Milliseconds()) }

// hasMajority reports whether the node is in contact with a leader.
func (l *Link) hasMajority() bool { return l.Leader.Load() != 0 && !l.Stale() }

// leads reports whether the node named itself as the leader in its last message.
func (l *Link) leads() bool { return l.Leader.Load() == l.NodeID.Load() }

// A waitMode selects what wait does after a round in which no node responded.
type waitMode int

const (
	failFast    waitMode = iota // return the round's error, unless a node may only be busy
	keepWaiting                 // wait for the next round
)

// wait returns when ready returns true, or with an error if the client is closed or
// waiting would not help.
//
// A client that has lost its connection gets a denial, as it would have got on that
// connection. The denial must come from the second round, because the first may have
// begun before the call, and before the caller got its rights.
func (r *Router) wait(ctx context.Context, mode waitMode, ready func() bool) error {
	for rounds := 0; ; rounds++ {
		changed, failed := r.round() // before ready, so that no change is missed
		switch {
		case ready():
			return nil
		case failed != nil && mode == failFast && !mayBeBusy(failed):
			return failed
		case errors.Is(failed, errClusters):
			return failed
		case rounds >= 2 && errors.Is(failed, ErrDenied) && r.main.Load() != nil:
			return failed
		case r.ctx.Err() != nil:
			return ErrClosed
		}
		r.notify()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// round returns the result of the last search for a node, and a channel that is
// closed when there is another result.
func (r *Router) round() (changed chan struct{}, failed error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed, r.failed
}

// Connected reports whether writes and linearizable reads have a node.
func (r *Router) Connected() bool {
	main := r.main.Load()
	return main != nil && main.Usable()
}

// AwaitNode waits until calls have a node, or all nodes have failed.
func (r *Router) AwaitNode(ctx context.Context) error {
	return r.wait(ctx, failFast, r.Connected)
}

// AwaitCluster waits until the target's cluster is known. Calls on a link don't need
// AwaitCluster, because they get no link before that.
func (r *Router) AwaitCluster(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := r.wait(ctx, keepWaiting, func() bool { return r.main.Load() != nil })
	if cause := ctx.Err(); err != nil && err == cause {
		reason := r.Nodes.Describe()
		return &Causes{Text: reason.Error(), Is: []error{reason, cause}}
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
	err := r.wait(ctx, keepWaiting, func() bool {
		l = r.Choose(local)
		return l != nil
	})
	return l, err
}

// Choose returns a usable link for a local or other call, or nil.
func (r *Router) Choose(local bool) *Link {
	if local {
		if l := r.near.Load(); l != nil && l.Usable() {
			return l
		}
	}
	l := r.main.Load()
	if l == nil || !l.Usable() {
		return nil
	}
	if local && !r.fits(l) && !r.targetDown.Load() {
		return nil // the read waits for a node of the target
	}
	return l
}

// LinkTo returns a usable link to n, or nil. A nil n stands for the node that calls
// go to.
func (r *Router) LinkTo(n *Node) *Link {
	for _, l := range [...]*Link{r.main.Load(), r.near.Load()} {
		if l != nil && l.Usable() && (n == nil || n == l.Node) {
			return l
		}
	}
	return nil
}

// LacksMajority records that l's node failed a call that needs a majority. moved is
// closed when calls go to another node.
func (r *Router) LacksMajority(l *Link) (moved <-chan struct{}) {
	l.lacksMajority.Store(true)
	r.notify()
	return r.moved(l)
}

// Unusable records that l's node can't serve any calls because of err. moved is
// closed when calls go to another node.
func (r *Router) Unusable(l *Link, err error) (moved <-chan struct{}) {
	r.Nodes.markSuspect(l.Node, err)
	l.GoingAway.Store(true)
	r.notify()
	return r.moved(l)
}

// moved returns a channel that is closed when main changes. It is already closed if
// main is not l any more.
func (r *Router) moved(l *Link) <-chan struct{} {
	changed, _ := r.round()
	if main := r.main.Load(); main != l && main != nil && main.Usable() {
		changed = make(chan struct{})
		close(changed)
	}
	return changed
}
