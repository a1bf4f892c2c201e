// Package matrix checks every promise against every fault of one node.
//
// Features that work alone can break a promise when they meet. So the tests run all
// promises at once, on real nodes in simulated time:
//
//	promises   the guarantees in ARCHITECTURE.md; a holder keeps its lock; a follower
//	           becomes current
//	faults     a node is killed, frozen, cut off, cut one way, or restarted
//	nodes      a standby, a follower, the leader
//	clusters   a new one; an aged one, with keys, standbys, a full history and a full
//	           store, which was restored once and whose programs renew their key
//
// To add a promise, add a row to promises in promises_test.go.
package matrix
