// Package route decides which node of a cluster serves a call.
//
// A [Target] is the cluster that the caller names. [Nodes] is the table of its addresses,
// and [Cluster] checks that every node belongs to it. The [Router] connects to nodes. It
// selects the node for calls that need the leader, and the node for calls that any node
// can serve. One goroutine makes all of these decisions. A quiet client uses one node
// for both (quiet.go), and a late call may be sent to two nodes (hedge.go).
//
// A [Link] is the connection that a call uses. The caller reports what it observes
// there, such as a node without a majority, and then gets another link.
package route
