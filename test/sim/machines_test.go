package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/members"
)

// join starts a new machine with an unused ID. name is the name of the node that it
// replaces. If name is empty, the machine gets a new name.
func (w *world) join(name string) *node { return w.joinAt(nil, name) }

// joinAt starts the machine at a site.
func (w *world) joinAt(s *site, name string) *node {
	n := newNode(w, uint64(len(w.disks)))
	if w.timelines != nil {
		w.timelines.place(n, s)
	}
	w.control.admit(n.id, cmp.Or(name, fmt.Sprint("n", n.id)))
	w.nodes = append(w.nodes, n)
	w.mix(10, n.id)
	n.start()
	for _, p := range w.nodes {
		if p != n && p.up {
			w.net.redial(p, n, time.Millisecond)
		}
	}
	return n
}

// destroy removes a machine and its disk for good.
func (w *world) destroy(n *node, why string) {
	w.tracef("node %d is gone: %s", n.id, why)
	w.mix(11, n.id)
	n.kill(true)
	n.gone = true
	w.nodes = slices.DeleteFunc(slices.Clone(w.nodes), func(o *node) bool { return o == n })
}

// handleMembers is called with the members that n has applied, when n starts and
// after each change. If n was removed, it is destroyed.
func (n *node) handleMembers(m consensus.Members) {
	n.w.truth.members.checkMembers(n, m)
	for _, p := range n.w.nodes {
		if p != n && n.w.rejects(n, p) { // p reconnects and is rejected
			epoch := n.w.net.conn[p.id][n.id].epoch
			n.w.after(n.w.net.delay(), func() { n.w.net.disconnect(p, n, epoch) })
		}
	}
	if slices.Contains(memberIDs(m), n.id) {
		n.lastMemberIndex = max(n.lastMemberIndex, m.Index)
		return
	}
	// A process that restarts first replays entries from before the node was a
	// member.
	if n.lastMemberIndex != 0 && m.Index > n.lastMemberIndex {
		incarnation := n.incarnation
		n.w.after(0, func() {
			if n.up && n.incarnation == incarnation {
				n.w.handleRemoval(n)
			}
		})
	}
}

// handleRemoval destroys a node that was removed from the members. In some runs the
// other nodes lose power at the same moment, which shows whether the removal is
// durable without the removed node's disk.
func (w *world) handleRemoval(n *node) {
	w.destroy(n, "it was removed")
	if w.vanishing {
		w.result.Faults[vanish]++
		w.vanishing = false
		for _, p := range w.nodes {
			w.faults.restart(p, true)
		}
	}
}

// replaceMissingNodes acts as an operator after the faults end. It destroys machines that
// can't become members because there are enough standbys. It removes lost nodes
// that have no replacement, or replaces them if no standby remains.
// docs/cluster.md#replace-a-dead-machine leaves this to the operator. The liveness
// mode does without it.
func (w *world) replaceMissingNodes() {
	m := w.truth.members.last()
	named := map[string]bool{}
	for _, n := range w.nodes {
		of := w.control.node(n.id)
		switch {
		case of == nil: // it was removed; handleRemoval will destroy it
		case len(m.Learners) >= members.MaxStandbys && !slices.Contains(memberIDs(m), n.id):
			w.control.remove(n.id)
			w.destroy(n, "there are standbys enough")
		default:
			named[of.name] = true
		}
	}
	for _, a := range w.control.nodes {
		switch {
		case named[a.name]:
		case len(m.Learners) == 0:
			w.join(a.name)
		default:
			a.wish = members.WishLeave
		}
	}
}

// rejects reports whether a connection is rejected because the dialed node has
// applied the removal of the dialing node.
func (w *world) rejects(to, from *node) bool {
	at := w.truth.members.removed[from.id]
	return at != 0 && to.step.Members().Index >= at
}
