// Package route decides which node of a cluster serves a call.
//
// A [Target] is the cluster that the caller names. A [NodeTable] has its addresses, and [Cluster]
// checks that every node belongs to it. A [Link] is a stream to one node. A call gets a link from
// [Router.Pick]. If the node can't serve the call, the caller reports that, and picks again.
//
// A client has up to two links. The main link carries writes and linearizable reads. Any node can
// forward those, so a client with few calls, which is called quiet, stays at a random node. A busy
// client moves its main link to the leader. The previous link then becomes the secondary link,
// which keeps the local reads and the watches away from the leader.
//
// A call whose response is late may be hedged: a copy goes out on another link, and the first
// response counts (hedge.go).
//
// policy.go has the rules for all of this, and does no I/O. The goroutine of the [Router] passes it
// the state of the links, and carries out its decisions. Whatever may block, such as a dial, runs
// as a task on another goroutine (search.go). A hedged call asks the policy on its caller's
// goroutine.
package route
