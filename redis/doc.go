// Package redis (internal to doozer) has no code, but describes the Redis agent, which runs
// beside each server of a group. DESIGN.md explains its guarantees. Programs that follow or
// operate a group need only client/failover, which also describes the files that the agents
// share.
//
//	policy      decides: an agent's next action, and the winner of an election
//	agent       observes one Redis, and executes those actions
//	agenthost   runs the agents of one process, and their two ports
//	sentinel    the port for clients of Redis Sentinel
//	healthport  the port for load balancers and Prometheus
//	position    records how much of the history an append-only file has
//	promise     lets a master continue during an outage of the store
//	replica     the client of Redis: commands, and the replication protocol of the gate
//	stream      parses the commands that a master sends
//	process     finds and kills the process of a server
//
// Packages redistest and viewtest are for tests.
package redis
