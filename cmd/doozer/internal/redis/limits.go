package redis

import "time"

// Limits of the verbs of redis, and what happens when they are reached.
const (
	// askedTimeout limits how long redis switch and promote check the outcome of a
	// command after --timeout has expired, and how long status then asks the agents.
	askedTimeout = 2 * time.Second

	// maxAnswer limits the report of an agent, in bytes.
	maxAnswer = 64 << 10

	// demoLimit limits the demo. Its client writes for demoWriting before the master
	// is killed, and demoWrites times after that.
	demoLimit   = time.Minute
	demoWriting = time.Second
	demoWrites  = 1000

	// defaultClients is the default of --sentinel-max-clients, as in Sentinel. These
	// clients must leave ownFiles file descriptors for the agents.
	defaultClients = 10_000
	ownFiles       = 500

	// readTries limits how often status reads a group again because it has a new
	// master.
	readTries = 3

	// redisTick is the interval at which redis status --watch updates the ages when
	// nothing else changes.
	redisTick = time.Second
)
