package liveness

import (
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
)

const (
	// DefaultTTL is the TTL of a session that is opened without the TTL option.
	DefaultTTL = 15 * time.Second
	// MinTTL and MaxTTL are the shortest and the longest TTL. Open rejects other
	// values. In the file of another client, a value outside this range is read as
	// the nearest bound.
	MinTTL = time.Second
	MaxTTL = time.Hour

	// Dir is the directory of the session files.
	Dir = "/session"

	// minForwardedOutage is the outage that a session must survive if a follower is to
	// forward its heartbeats: the time to leave that follower, and as much again for a
	// slow commit. A session with a shorter TTL keeps its client's calls at the leader.
	minForwardedOutage = 2 * pipe.MaxSilence

	// maxDiscards is the number of pending deletions at which AwaitDiscardCapacity blocks.
	maxDiscards = 1024
	// maxDeniedPause is the longest pause between the attempts to delete a file that the
	// session may not delete. Its lock stays blocked that long after the right has returned.
	maxDeniedPause = 10 * time.Second
	// deleteBatchSize is the number of files that one transaction deletes. It is
	// the most that a transaction allows.
	deleteBatchSize = 128

	// maxAtClose is the number of functions that AtClose registers; more are
	// ignored.
	maxAtClose = 256

	// sweepInterval is the average time between two sweeps by all sessions together.
	sweepInterval = time.Minute
	// sweepConcurrency is the number of sessions that a sweep checks concurrently.
	sweepConcurrency = 64

	// maxCached is the number of values that Remember keeps. The next value clears
	// the cache.
	maxCached = 1024
)

// phases is the number of times in an interval at which sessions may send their
// heartbeats. With few, more heartbeats share a wake-up and a log entry; with many, a
// node gets fewer of them at once.
const phases = 10

// closeTimeout bounds the time that Close takes.
func closeTimeout(ttl time.Duration) time.Duration { return min(ttl, 5*time.Second) }

// exitGrace is the delay between the exit of a process and the deletion of its
// session. During this time the kernel kills the children that must not outlive the
// process.
const exitGrace = 30 * time.Millisecond
