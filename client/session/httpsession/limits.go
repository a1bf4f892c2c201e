package httpsession

import "time"

const (
	// maxWait is the longest wait of a request for a lock. A larger wait_ms is
	// reduced to it. Proxies commonly close a request after a minute.
	maxWait = 30 * time.Second
	// overdueWait is the shortest wait behind overdue sessions. It is enough to delete
	// the entries of sessions that are gone, or whose processes ran on this machine.
	// Clients with the shortest TTL give up on a request after 250 ms.
	overdueWait = 150 * time.Millisecond
	// requestTimeout limits the calls to the store before and after a wait.
	requestTimeout = 10 * time.Second
	// maxAttempts is the number of times that a change is tried if other writes
	// interfere. After that, the request fails with OVERLOADED.
	maxAttempts = 8
	// heartbeatDelay is the time that a heartbeat may wait to share a log entry with
	// other writes. It is short, because a program sends no other change meanwhile.
	heartbeatDelay = 30 * time.Millisecond

	// maxMark is the maximum size of a mark in bytes, and maxText that of who, host,
	// why and value. Larger fields fail with BAD_REQUEST.
	maxMark = 64
	maxText = 1024
	// maxInstances is the number of instances that one session can register. Each
	// heartbeat rewrites their paths. Further ones fail with TOO_LARGE.
	maxInstances = 64

	// watchedWaiters is the number of waiters at the front of a queue whose sessions
	// are watched, in addition to the holders' sessions. Their expiry timeouts run
	// concurrently. Later waiters are watched when they have moved up.
	watchedWaiters = 128
	// A queue with more than longQueue entries is read about once in listingAge, however many
	// requests wait in it. Each request reads a shorter one itself.
	longQueue  = 32
	listingAge = time.Second
	// maxNearest is the number of entries that one Await names. For a semaphore with a
	// higher limit, each request makes the node scan the queue.
	maxNearest = 32
	// maxTasks is the number of tasks of each kind. A further one is ignored until the
	// next request that needs it.
	maxTasks = 10_000
	// taskLinger is the time that a task continues after the last request that needed it.
	taskLinger = time.Minute
	// sweepInterval is the time between two searches of Sweep for unused files.
	sweepInterval = time.Minute
	// quietTime is the time between two of its lists of sessions.
	quietTime = 10 * time.Second
	// maxQuiet is the time after which it watches a quiet session with any TTL.
	maxQuiet = time.Minute
)
