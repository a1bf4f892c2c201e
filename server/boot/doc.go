// Package boot assembles a node from its parts. It is the only package that imports
// all of them. doozerd and the tests use it to start nodes.
//
// Types:
//
//   - Config configures a node. It corresponds to the flags of doozerd.
//   - Network replaces TCP in tests.
//   - Node is a running node: Start, Ready, Stop, Done, Err.
//
// A Node consists of parts with their own state, which share a member. Only the types
// that other packages call (memberService, peerHandler) have a pointer to the Node.
// Package datadir describes the files of a node, its identity and its runs.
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
// docs/troubleshooting.md has a table of the consequences for directories that were
// restored, copied, wiped or swapped.
//
// # Setup
//
// The first leader gives the cluster its id, settings and level, and writes
// /ctl/cluster/id last; see setUp. Until a node has applied that file, the writes and
// majority reads of its clients wait in a waitingRoom.
//
// # Membership changes
//
// A joining node listens on both of its ports and sends a request to a member.
// Before the member writes anything, it calls the node back at both addresses
// (join, admit). The node's identity consists of the assigned id and of the
// bootstrap id of the cluster. The node starts with the empty state, as the first
// members did.
//
// The leader's controller publishes who votes, and makes the next change that
// package consensus/members proposes. Every node follows /ctl/node: it dials the
// other nodes at the addresses published there, and exits with ErrRemoved when it
// is no longer a member. A node that has moved reports its new address in its
// hello. Without a leader, a node asks its connected peers and the addresses in
// --join for the other nodes (seeker).
//
// # Histories
//
// Each restore or recovery begins a new history of the cluster. Its random id is
// the bootstrap id of the first node. Of two histories at most one may serve,
// because the other would lack acknowledged writes. Package history has the rules
// that ensure this, and rivals applies them: the first node of a history asks the
// nodes of other histories before it serves, every node of a restored cluster keeps
// asking them, and a node that meets a newer history exits for good.
//
// # Refusals
//
// A refusal by a peer stops a node only if the node can't serve anyway, or if the
// peer has a newer history; see refusals.
//
// # Empty directories
//
// Without --cluster, a node with an empty directory creates a store of one node. A
// member whose disk is not mounted would do the same. The node therefore first
// waits for calls from the members of an existing cluster; see checkNewStore.
//
// # Keys
//
// With a node's file, or with a directory of the user's own PKI, all ports use TLS
// and callers need a key. security connects package internal/keys with the
// listeners. With Insecure, callers without a key are served too, so that a running
// cluster can introduce keys node by node.
//
// # Connections
//
// All listeners close connections that would use up the file descriptors of the
// process, because the log and the checkpoints need some; see port.
//
// # Goroutines
//
// Start starts a goroutine for each of these tasks. The parts of the node start
// more:
//
//   - publish this node, and on the leader the cluster's id and settings, in /ctl
//     (registrar);
//   - let calls pass when the cluster is set up (waitingRoom);
//   - follow the addresses and roles of the nodes (follower);
//   - look for the other nodes while there is no leader (seeker);
//   - change the members while this node leads (controller);
//   - compare state hashes with the peers (verifier);
//   - log which first members are missing (founding);
//   - evaluate refusals (refusals), and look for other histories that are served
//     (rivals);
//   - check that the data directory still has the node's files, and measure the
//     free space (watchDisk);
//   - log the progress of a new node (logProgress), and report when the node has
//     caught up (notifyCaughtUp);
//   - compare this node's clock with the clocks of its peers (clocks);
//   - write the audit file (auditFile).
//
// Stop stops them and waits for them.
//
// # Errors
//
// An error of Start is a single sentence that names the flag, file or node, and the
// remedy. A running node fails only if its disk fails or loses the node's files, if
// a peer proves that the node has lost data, if the node is removed or replaced by
// a newer history, or if its peers refuse it. It then closes Done, and Err returns
// the reason.
package boot
