// Package network (internal to doozer) tests real nodes on a network that loses real packets.
//
// A proxy can delay or cut a connection, but it acknowledges every packet itself. So it can't
// show what TCP does on a bad link, or a link that passes heartbeats but no data. Here each
// node has its own network namespace, behind a Linux router with nftables and tc:
//
//	node 1 ---+
//	node 2 ---+--- router --- the test, with its clients and two name servers
//	node 3 ---+
//
// Faults act at the router, so no sender gets an error. During each fault, clients use every node,
// hold a lock and watch. Package drill/check then checks what they have seen.
//
// The tests belong to the long tier. They need Linux, iproute2 and nftables, and either root
// or user namespaces. Their networks have no way out, and end with the test.
package network
