// Package membership (internal to doozer) decides which nodes belong to a cluster, and checks the
// peers of a node.
//
// Raft assumes that a node never forgets its votes or its log, and that all nodes agree on the
// first members. Operators break these assumptions when they empty, copy or restore data
// directories. This package detects that, and keeps such a node out. It also lets nodes join, move
// and leave. Each node has one [Member].
//
// It uses these terms:
//
//   - The first members are the nodes in --cluster when the cluster first starts.
//   - The incarnation is the random id of a data directory, and a run is one start of a node with
//     it. Package datadir stores both.
//   - The bootstrap id is what nodes compare before their cluster has an id: a hash of the names of
//     the first members, or a random id after a restore or recovery.
//   - A standby is a member that doesn't vote: Raft's learner.
//   - /ctl is the directory of the store in which the cluster describes itself; see package ctl.
//   - A hello is the first message on a connection between two nodes.
//
// Package boot calls Open, BeginRun, ClaimTimeline, Connect, Attach and Start, in this order. In
// between, it opens the parts that each call needs. Tests with whole nodes are in that package too.
//
// # Founding
//
// A node with an empty directory does not take part in consensus until its cluster is founded. That
// happens when all first members are connected and have empty directories, or when a member of the
// running cluster accepts the node. See foundingBarrier. These files are written before any message
// that depends on them is sent:
//
//   - identity.json, with the incarnation: before the first hello;
//   - past.json, with the current run: before the first hello of the process;
//   - peers.json, with the incarnations of all members, and then Founded in past.json: before the
//     first vote. A node that crashes between these two writes waits for the founding again. The
//     members that already take part accept the node, because they have its incarnation.
//
// DESIGN.md has a table of the consequences for directories that were restored, copied, wiped or
// swapped.
//
// # Setup
//
// The first leader gives the cluster its id, its settings and its level, which is the version of
// its data formats. It writes /ctl/cluster/id last; see registrar.setUp. If the data has an older
// level than nodes serve, the leader raises it.
//
// # Membership changes
//
// A joining node listens on both of its ports and sends a request to a member. Before the member
// writes anything, it calls the node back at both addresses (join.go, admit.go). The node's
// identity consists of the assigned id and of the bootstrap id of the cluster (see
// datadir.Identity.BootstrapID). The node starts with the empty state, as the first members did.
//
// On the leader, package controller publishes who votes, and makes the next change that package
// consensus/members proposes. Every node follows /ctl/node: it dials the other nodes at the
// addresses published there, and exits when it is no longer a member. A node that has moved reports
// its new address in its hello. Without a leader, a node asks its connected peers and the addresses
// in --join for the other nodes (discover.go).
//
// A node whose files are damaged joins in the same way, as its own replacement (rejoin.go). It
// first reads its old incarnation in /ctl. That proves that a majority runs, that the cluster is
// its own, and that it was not removed.
//
// # Timelines
//
// Each restore or recovery begins a new timeline of the cluster. Its random id is the bootstrap id
// of the first node. Of two timelines at most one may serve, because the other would lack
// acknowledged writes. The nodes of other timelines are called rivals. Package timeline has the
// rules, and rivalChecker applies them: the first node of a timeline asks its rivals before it
// serves, every node of a restored cluster keeps asking them, and a node that meets a newer
// timeline exits for good.
package membership
