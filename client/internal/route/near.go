package route

import (
	"slices"
	"time"
)

// Any node can serve local reads, watches and logs. Local reads use the link near,
// or main if near is nil. Watches and logs have their own streams, and Stream
// selects their node. Without TargetFirst, they all go to a node that the client is
// already connected to, if possible.
//
// With TargetFirst, the caller wants to read from a particular node, perhaps
// because that node is isolated from the others. These rules apply:
//
//   - near is nil or a link to a node of the target. No other link is kept for
//     local reads.
//   - Local reads stay on a node that is out of date or knows no leader, since the
//     caller wants to see its state. Only main leaves such a node.
//   - Local reads wait until the client has tried the nodes of the target. If it
//     can't reach any of them, local reads go to main, and the client tries the
//     target again within suspectFor.

// fits reports whether local reads may go to l.
func (r *Router) fits(l *Link) bool { return !r.TargetFirst || l.Node.inTarget }

// dropNear drops near if it has closed or its node is shutting down.
func (r *Router) dropNear() {
	if near := r.near.Load(); near != nil && !near.staysOpen() {
		r.near.Store(nil)
		near.Drain()
	}
}

// findNear sets near if it is nil and local reads can't use main. It opens a separate
// link to the first node of the target that responds. Local reads wait for this attempt.
// If it fails, they go to main.
func (r *Router) findNear(main *Link) time.Duration {
	if r.near.Load() != nil || r.fits(main) {
		r.targetDown.Store(false)
		return refreshInterval
	}
	if wait := r.findingNear.Left(); r.targetDown.Load() && wait > 0 {
		return wait
	}
	leader := main.Leader.Load()
	wanted := func() bool { // main has priority
		healthy := main.responds() && !main.GoingAway.Load() && !main.lacksMajority.Load()
		return healthy && main.Leader.Load() == leader
	}
	if !wanted() {
		return dialStagger
	}
	target := slices.DeleteFunc(r.order(nil), func(n *Node) bool { return !n.inTarget })
	l := r.race(target, &r.findingNear, wanted, anyLink)
	if l == nil && !wanted() {
		return 0
	}
	r.near.Store(l)
	r.targetDown.Store(l == nil)
	r.announce(nil)
	return r.findingNear.Fail()
}

// Stream returns the connection for a watch or log. It prefers the
// node of near or main if local reads may go to it. With TargetFirst, nodes of the
// target that are not suspects come next. All other nodes follow, connected ones
// first. It returns avoid only if there is no other node.
func (r *Router) Stream(avoid *Node) (*Conn, error) {
	for _, l := range [...]*Link{r.near.Load(), r.main.Load()} {
		if l != nil && l.staysOpen() && l.Node != avoid && r.fits(l) {
			return r.Nodes.conn(l.Node)
		}
	}
	nodes := r.Nodes.order(avoid, func(n *Node) bool { return r.TargetFirst && n.inTarget })
	return r.Nodes.conn(nodes[0])
}

// ReportBroken records that a watch or log failed on conn. It does nothing if calls
// use conn, because their pipe fails too if conn is at fault.
func (r *Router) ReportBroken(conn *Conn, err error) {
	if l := r.LinkTo(conn.Node); l == nil || l.conn != conn {
		r.Nodes.markFailed(conn, err)
	}
}
