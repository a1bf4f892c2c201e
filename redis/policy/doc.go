// Package policy (internal to doozer) has the decisions of a Redis agent as pure functions.
// [Decide] returns the agent's next action, and [Elect] the winner of an election. Package
// agent observes Redis and executes the actions. The tests do the same in a simulation of
// whole groups.
//
// A server is promoted automatically only if it provably has the group's recent data.
// Otherwise there is no master until an operator chooses one. The proof is a position
// in the replication history, so it needs no clocks that agree: the master's agent
// publishes where its Redis was some seconds ago, and where it ends in an orderly
// stop (failover.Position). After a restore of the store, that position and the register may be
// outdated, so all servers must agree instead.
//
// A restarted server is not elected while another one may have more data.
//
// A master that hangs is killed only if another node has all of its writes. A server
// that may have data that the master lacks ([Alone]) becomes a replica only after
// that data was saved.
package policy
