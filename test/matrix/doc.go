// Package matrix (internal to doozer) checks every promise against every fault.
//
// Features that work alone can break a promise when they meet. So the tests run all
// promises at once, on real nodes in simulated time:
//
//	promises   the guarantees in docs/guarantees.md; a holder keeps its lock; a follower
//	           becomes current; slow nodes serve; the leader stays
//	faults     a node is killed, frozen, cut off, cut one way, or restarted; a disk is
//	           slow or hangs; a link to peers or clients is long, thin or broken;
//	           links drop large packets; nobody reads the logs
//	nodes      a standby, a follower, the leader; all at once, if they are only slow
//	clusters   a new one; an aged, secured one, with standbys, a full history and a full
//	           store, which was restored once and whose programs renew their key
//
// TestCommands checks availability with one, three and five voters. Up to three nodes fail at
// once, and an operator then changes the members. Most of its cases are in tier 3.
//
// To add a promise, add a row to promises in promises_test.go. The faults are in
// faults_test.go. In tier 1, the nodes of a new cluster are killed. In tier 2, a new cluster
// meets every fault, and an aged one loses its nodes in every way. Tier 3 runs all
// combinations.
package matrix
