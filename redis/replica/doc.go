// Package replica (internal to doozer) is the agent's client of Redis. It sends commands, and
// implements the replica's side of the replication protocol, for replicas that keep no data.
//
// A Conn is one connection, which speaks RESP2. A Pool runs the commands of several goroutines on
// such connections, and replaces those that Redis closes.
//
// A Gate is a set of connections from an agent to its own Redis, and has more of them than that
// Redis has real replicas. Each connection reads the replication stream and discards it, and
// acknowledges it (REPLCONF ACK 0) while the function given to Gate.Open returns true.
// min-replicas-to-write is set to the number of connections, and min-replicas-max-lag is 1 by
// default. So Redis itself rejects writes as soon as the connections close, or at most three
// seconds after the last acknowledgement. This dead man's switch works even if the agent is killed,
// stopped or disconnected. ACK 0 counts for min-replicas-to-write, but not for WAIT.
//
// A Reserve keeps connections open for a gate that may be needed while other
// clients use up maxclients.
//
// Tail reads what a master has after an offset, as the master would send it to a
// replica. Agents use it to save commands that no other server has.
package replica
