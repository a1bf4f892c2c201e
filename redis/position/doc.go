// Package position (internal to doozer) records what Redis forgets in a restart, and turns it
// into a bid.
//
// It has only the rules. The agent supplies the state of Redis, the time and the disk, and so
// does the simulation of package failover.
package position
