// Package membership (internal to doozer) decides who belongs to a cluster, and checks the
// peers of a node.
//
// Package boot calls Open, BeginRun, Claim, Connect, Attach and Start, in this order. In
// between, it opens the parts that each call needs. Tests with whole nodes are in that package
// too. Package datadir describes the identity and the runs of a node.
//
// # Founding
//
// A node with an empty directory does not take part in consensus until its cluster
// is founded. That happens when all first members are connected and have empty
// directories, or when a member of the running cluster accepts the node. See
// founding. These files are written before any message that depends on them is
// sent:
//
//   - identity.json, with the incarnation: before the first hello;
//   - past.json, with the current run: before the first hello of the process;
//   - peers.json, with the incarnations of all members, and then Founded in
//     past.json: before the first vote. A node that crashes between these two
//     writes waits for the founding again. The members that already take part
//     accept the node, because they have its incarnation.
//
// DESIGN.md has a table of the consequences for directories that were
// restored, copied, wiped or swapped.
//
// # Setup
//
// The first leader gives the cluster its id, settings and level, and writes
// /ctl/cluster/id last; see registrar.setUp. Any node raises data of an older level.
//
// # Membership changes
//
// A joining node listens on both of its ports and sends a request to a member.
// Before the member writes anything, it calls the node back at both addresses
// (join.go, admit.go). The node's identity consists of the assigned id and of the
// bootstrap id of the cluster. The node starts with the empty state, as the first
// members did.
//
// On the leader, package controller publishes who votes, and makes the next change that
// package consensus/members proposes. Every node follows /ctl/node: it dials the
// other nodes at the addresses published there, and exits when it
// is no longer a member. A node that has moved reports its new address in its
// hello. Without a leader, a node asks its connected peers and the addresses in
// --join for the other nodes (seek.go).
//
// A node whose files are damaged joins in the same way, as its own replacement
// (rejoin.go). It first reads its old incarnation in /ctl. That proves that a majority
// runs, that the cluster is its own, and that it was not removed.
//
// # Timelines
//
// Each restore or recovery begins a new timeline of the cluster. Its random id is
// the bootstrap id of the first node. Of two timelines at most one may serve,
// because the other would lack acknowledged writes. Package timeline has the rules
// that ensure this, and rivals applies them: the first node of a timeline asks the
// nodes of other timelines before it serves, every node of a restored cluster keeps
// asking them, and a node that meets a newer timeline exits for good.
package membership
