// Package agent (internal to doozer) implements the process that runs beside each Redis of a group,
// for 'doozer redis agent'.
//
// The agents of a group agree on its master through a file in the store that names it, the
// register. A master accepts writes only while its agent keeps the gate open. The gate is a set of
// connections on which the agent poses as replicas. Without them, Redis has too few replicas for
// min-replicas-to-write, and rejects writes.
//
// The epoch is the rev of the register: the revision of the store at which it was last written. A
// bid describes a server's data for an election. The floor is the replication position that the
// next master must have reached. To fence a Redis is to make it a replica of an address without a
// server, so that its data stays as it is. With a promise, an agent agrees not to replace the
// master for a time; see package promise. Package failover describes the files, package policy has
// the other terms, and ../DESIGN.md the guarantees.
//
// An agent registers its Redis (registration.go writes the node's own file, not the register), keeps
// the master's gate open while that is allowed, detects the failure of a master, and carries out
// its part of a failover. policy.Decide chooses each action; this package executes it.
//
//	a, err := agent.Open(ctx, agent.Config{Store: c, Group: "g", Name: "n1", Redis: "127.0.0.1:6379"})
//	err = a.Run(ctx)
//
// # Parts
//
// One goroutine, called the loop, observes Redis, decides and acts: see loop.go and exec.go.
// Whatever must continue while the loop waits has its own goroutine:
//
//	livenessProbe    finds out whether the local Redis runs, hangs or has exited
//	masterProbe      finds out who answers at the address of another node's master
//	sessionTracker   follows the agent's session
//	statPublisher    writes the state of the node to the store
//	floorKeeper      writes the floor to disk during an outage of the store
//	oldMasterFencer  fences replaced masters that have no agent
//	changeHook       runs the command of --on-change
//	lagExtender      keeps an open gate effective after a slow command
//	writePauser      makes writes wait while a failover would lose them
//
// # Requirements for Redis
//
// Redis must always start as a replica without a master ('replicaof 127.0.0.1 0' in its
// configuration). That line is the boot fence. The agent changes settings at run time only and
// never writes them to the configuration file.
package agent
