package lock

import "time"

// Limits of lock, elect and run, and what happens when they are reached.
const (
	// minLockTTL is the shortest TTL that lock, elect and run accept. With a
	// shorter TTL, a slightly late heartbeat would end the command.
	minLockTTL = 3 * time.Second

	// minBackoff is the shortest --backoff of run. Each restart of a command that
	// fails immediately costs two writes.
	minBackoff = 10 * time.Millisecond
)
