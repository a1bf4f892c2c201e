// Package route decides which node of a cluster serves a call.
//
//   - Target (target.go) is the cluster that the caller names.
//   - Nodes is the table of addresses. It begins with the addresses and names of the
//     target (resolve.go). The router adds the address of each member.
//   - Cluster checks that every node belongs to the same cluster, and that no node
//     is from before a restore.
//   - Router connects to nodes (race.go). It selects the node for calls that need
//     the leader (router.go), and the node for calls that any node can serve
//     (near.go). Its goroutine, run, makes all of these decisions. A target can
//     keep all calls at its own nodes or at the nearest one instead (stay.go).
//
// A Link is the connection that a call uses. The caller reports what it observes
// there, such as a node without a majority, and then gets another link.
package route
