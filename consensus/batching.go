package consensus

import "time"

// Group commit. When an entry is committed, its writers get their results, and most
// of them write again, one after another. If the leader proposed an entry with only
// the first of these writes, the others would have to wait until that entry is
// committed. So the leader lets other goroutines run (Node.gather), and then waits
// while the batch grows (batcher). With 8 or more callers, both together give 10%
// more writes, and each write takes 10% less processor time. Either one alone gains
// less. PostgreSQL's commit_delay and commit_siblings do the same, but have to be
// configured.

// A leader proposes the next entry in one of three cases:
//
//   - The queue has nearly as many commands as the last entry. Up to 1/batchDivisor of that number
//     may be missing.
//   - Nothing arrived for 1/batchDivisor of the last commit latency.
//   - batchWaitCommits times that latency has passed since the commit.
const (
	batchDivisor     = 8
	batchWaitCommits = 8
)

// maxBatchWait limits that wait if commits are slow. Otherwise a trickle of writes after
// a burst could hold back the heartbeat of a session for many syncs.
const maxBatchWait = 200 * time.Millisecond

// batcher decides when a leader proposes its next entry. A single writer is never
// delayed, since its command fills the batch. Owned by the core.
type batcher struct {
	lastSize      int           // commands and forwarded groups in the last entry
	commitLatency time.Duration // commit latency of that entry or of an earlier one
	deadline      time.Time     // when the wait ends at the latest
	nextCheck     time.Time     // when to compare the queue with lastQueued; zero: not waiting
	lastQueued    int
}

func (b *batcher) recordEntry(size int) {
	b.lastSize = size
	b.nextCheck = time.Time{}
	b.lastQueued = 0
}

// recordCommit records the commit of the last entry, and its latency.
func (b *batcher) recordCommit(now time.Time, latency time.Duration) {
	b.commitLatency = latency
	b.deadline = now.Add(min(batchWaitCommits*latency, maxBatchWait))
}

// expectsMore reports whether more writes are expected than are queued.
func (b *batcher) expectsMore(now time.Time, queued int) bool {
	return queued < b.lastSize-b.lastSize/batchDivisor && now.Before(b.deadline)
}

// shouldWait reports whether the next entry should wait. If so, it waits at least
// until nextCheck.
func (b *batcher) shouldWait(now time.Time, queued int) bool {
	switch {
	case !b.expectsMore(now, queued):
		return false
	case now.Before(b.nextCheck):
		return true
	case queued == b.lastQueued:
		return false
	}
	b.nextCheck = now.Add(min(b.commitLatency/batchDivisor, b.deadline.Sub(now)))
	b.lastQueued = queued
	return true
}

// gather ends after gatherTries yields in a row without new input, or after
// gatherFor.
const (
	gatherTries = 10
	gatherFor   = 2 * time.Millisecond
)

// gather yields the processor and processes the input that arrives meanwhile.
// Clients, followers and goroutines that are about to add commands to the next
// entry may be waiting for a processor. On idle processors, yielding takes a few
// microseconds.
func (n *Node) gather(now time.Time) {
	end := now.Add(gatherFor)
	for tries := 0; tries < gatherTries && now.Before(end) && n.core.mayGather(); tries++ {
		before := n.core.queuedCount()
		n.cfg.Yield()
		now = n.now()
		n.process(now, n.inbox.popAll())
		if n.core.queuedCount() > before {
			tries = -1
		}
	}
}
