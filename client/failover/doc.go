// Package failover manages groups of Redis servers. Each group has one master that
// all clients agree on, and replicas that can take over when the master fails. Two
// masters can accept writes at the same time only while the gate of a lost master
// is closing, which takes less than Conf.GateBound. Conf.Strict prevents even that.
//
// An agent runs beside each Redis (package agent, 'doozer redis agent'). The agents
// share all their state in the files of the group. The most important file is the
// register:
//
//	/redis/G/conf       Conf: the operator's settings
//	/redis/G/master     Register: the master, or the state of its election
//	/redis/G/node/N     Node: addresses of Redis N and its agent; written at its start
//	/redis/G/stat/N     Stat: state of Redis N; written on changes, and regularly during writes
//	/redis/G/held/N     Held: position that the next master must have reached
//	/redis/G/spare/N    blanks that make room for a failover in a full store
//	/redis/G/bid/E/N    Bid: data of Redis N in the election that began at rev E
//	/redis/G/cmd        Cmd: a command from an operator
//	/redis/G/hist/E     Hist: the failover that began at rev E, and what it lost
//	/redis-secret/G     key that signs the promises between agents of a failsafe group
//
// The rev of the register is the epoch of the group. Every step of a failover is
// one compare-and-set of the register. So any agent can continue a failover that
// another agent began, and no agent can act on an outdated state:
//
//	electing    there is no master. Every agent freezes its Redis and bids with
//	            the data that it has; the best bid wins
//	promoting   the node is becoming the master and does not accept writes yet
//	running     the node is the master
//	switching   the node is the master until it has handed over to another node
//
// While the session of a running master's agent is alive, only that agent may
// replace the master in the register. After the session ends, any agent may. The
// master's Redis accepts writes only while its agent acknowledges the replication
// stream on extra connections, called the gate. The agent acknowledges only while
// its session is valid. So Redis itself stops accepting writes when the agent dies,
// hangs, or loses its connection.
//
// A server is promoted automatically only if it provably has the group's recent data.
// Otherwise there is no master until an operator chooses one. The proof is a position
// in the replication history, so it needs no clocks that agree: the master's agent
// publishes where its Redis was some seconds ago, and where it ends in an orderly
// stop (Held). After a restore of the store, that position and the register may be
// outdated, so all servers must agree instead (histories.go).
//
// A master that hangs is killed only if another node would be elected at once
// (Situation.handleHang). A server that may have data that the master lacks
// (View.Alone) becomes a replica only after that data was saved.
//
// # Parts
//
//   - Conf, Node, Stat, Bid, Register, Cmd and Hist are the files.
//   - View holds all files of a group as of one rev. A Follower keeps it up to date.
//   - Decide returns an agent's next action, as a pure function of what the agent
//     sees. Elect picks the winner of an election. Their tests simulate whole groups.
//   - Ask, SetConf, Init and Remove are for operators.
//
// # Goroutines
//
// A Follower has a goroutine that watches the group, another that checks whether
// the view is up to date, and one for each session that it follows. Close stops
// them and waits.
//
// # Errors and limits
//
// errors.go has the errors. Errors of package client are also returned. limits.go
// has the limits.
package failover
