// Package agent (internal to doozer) implements the process that runs beside each Redis of a
// group, for 'doozer redis agent'.
//
// An agent registers its Redis, keeps the master's gate open while that is allowed,
// detects the loss of a master, and carries out its part of a failover. policy.Decide
// chooses each action; this package executes it.
//
//	a, err := agent.Open(ctx, agent.Config{Store: c, Group: "g", Name: "n1", Redis: "127.0.0.1:6379"})
//	err = a.Run(ctx)
//
// # Requirements for Redis
//
// Redis must always start as a replica without a master ('replicaof 127.0.0.1 0' in
// its configuration). The agent changes settings at run time only and never writes
// them to the configuration file.
package agent
