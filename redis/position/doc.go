// Package position (internal to doozer) records how far the append-only file (AOF) of a Redis is in
// the replication stream, and turns that into a bid after a restart.
//
// A Redis that loads such a file begins a new replication history. Without the record, an election
// could not compare its data with that of the other servers. position.go explains what a record
// guarantees.
//
// The package has only the rules. The agent supplies the state of Redis, the time and the disk, and
// so does the simulation in the tests of package policy.
package position
