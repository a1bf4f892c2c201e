// Package policy (internal to doozer) has the decisions of a Redis agent as pure functions.
// [Decide] returns the agent's next action, and [Elect] the winner of an election. Package agent
// observes Redis and executes the actions. The tests do the same in a simulation of whole groups.
//
// # Terms
//
// Package failover describes the files that the agents share. These words come from there:
//
//	register  the file that names the master; its rev is the epoch
//	bid       a server's description of its data, for one election
//	gate      the connections through which an agent lets its master accept writes
//	history   the replication stream of one replication ID; an offset counts its bytes
//	floor     the position in the history that the next master must have reached
//	switch    a planned change of the master, which loses no write
//
// A fenced Redis replicates from an address at which nobody can listen, so its data stays as it is.
// AOF stands for Redis's append-only file, which has no position of its own. The agent keeps a
// record of that position; see package position.
//
// # Rules
//
// A server is promoted automatically only if it provably has the group's recent data. Otherwise
// there is no master until an operator chooses one. The proof is the floor, so it needs no clocks
// that agree: the master's agent publishes where its Redis was some seconds ago, and where it ends
// in an orderly stop. After a restore of the store, the floor and the register may be outdated, so
// all servers must agree instead.
//
// A restarted server is not elected while another one may have more data.
//
// A master that hangs is killed only if another node has all of its writes. A server that may have
// data that the master lacks ([MayHaveUniqueData]) becomes a replica only after that data was
// saved.
package policy
