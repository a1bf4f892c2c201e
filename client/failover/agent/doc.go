// Package agent implements the process that runs beside each Redis of a group. It
// registers its Redis, keeps the master's gate open while that is allowed, detects
// the loss of a master, and carries out its part of a failover.
//
//	a, err := agent.Open(ctx, agent.Config{Store: c, Group: "g", Name: "n1", Redis: "127.0.0.1:6379"})
//	err = a.Run(ctx)
//
// failover.Decide chooses each action; this package executes it.
//
// # Parts
//
// An Agent connects its parts in a loop: check the state, decide, act (loop.go,
// exec.go). Each part has its own fields and one owner.
//
//	state         last known state of this Redis: copy.go, memory.go
//	floor         the position that the next master must have reached
//	setup         checks and settings before Redis takes part: fence.go, rights.go, owner.go
//	registration  the node's entry in the store
//	gatekeeper    the gate of a master: gate.go, ready.go
//	handover      a switch to another Redis
//	oldMaster     the Redis of a lost master, which must reject writes
//	rescue        data that would be lost: save.go, keep.go
//	killer        a Redis that hangs
//	seen, failures, departure, offsets, challenges
//	              what the loop has to remember
//	probe         a connection whose pings detect a Redis that exits or hangs
//	tracker       the agent's session
//	stats, hook   reports of the node's state and of the changes of the master
//
// The parts share an env, which does not change. server sends commands to a Redis
// through go-redis. Package promise has the requests between agents during an outage
// of the store, and package process finds the process of Redis.
//
// # Goroutines
//
// The loop runs in the goroutine that calls Run. Most parts need no mutex, since only
// the loop uses them. Other goroutines run the probe (two), hold spare connections,
// follow the session, write stats, run hooks, request promises, read the secret, and
// watch a gate (two). Short-lived goroutines clean up. Run waits for all of them.
//
// # Requirements for Redis
//
// Redis must always start as a replica without a master ('replicaof 127.0.0.1 0' in
// its configuration). The agent changes settings at run time only and never writes
// them to the configuration file.
package agent
