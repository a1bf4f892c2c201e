package consensus

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// HungAfter is the duration of a write to the log from which a disk counts as hung, and
// no longer as slow. Requests with the default timeout have failed by then.
//
// A node with such a disk keeps running, because the disks of all nodes may hang at once
// and then recover.
const HungAfter = 10 * time.Second

// Stalled returns how long the current write to the log has taken, or 0 between writes. It
// also returns 0 while a snapshot is loaded, which takes long on a healthy disk too.
func (n *Node) Stalled() time.Duration {
	if n.installing.Load() {
		return 0
	}
	return stalledAt(n, n.now())
}

func (c *core) stalled() time.Duration { return stalledAt(c.driver, c.now) }

func stalledAt(d driver, now time.Time) time.Duration {
	since := d.writeStarted()
	if since.IsZero() {
		return 0
	}
	return now.Sub(since)
}

// cannotStore reports whether m must be dropped because the disk hangs. The leader repeats
// an unacknowledged append after each heartbeat, so the responses in the writer's queue
// would grow without a limit.
func (c *core) cannotStore(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgApp && c.stalled() >= HungAfter
}

// latencyMemory makes a slow commit count less over time: the remembered latency shrinks by one
// second in each latencyMemory seconds.
const latencyMemory = 30

// slowDiskDetector transfers leadership if other voters have provably faster disks. A node
// applies only what it has stored, so a leader with a stalled disk can't respond to its
// clients. But if all disks are slow, an election only adds an outage. Owned by the core.
type slowDiskDetector struct {
	// slowest is the highest recent commit latency, as of lastCommit.
	slowest    time.Duration
	lastCommit time.Time
	// lastProposed is the proposal time of the last committed entry.
	lastProposed time.Time
	// aheadSince is when the followers were first seen to have committed an entry that
	// this node has not stored, or the time of the last transfer. It counts only if it is
	// within the current write.
	aheadSince time.Time
}

func (s *slowDiskDetector) recordCommit(now time.Time, latency time.Duration) {
	faded := s.slowest - now.Sub(s.lastCommit)/latencyMemory
	s.slowest = min(max(latency, faded), HungAfter/2)
	s.lastCommit = now
	s.lastProposed = now.Add(-latency)
}

// lastLatency returns the time that the last commit took.
func (s *slowDiskDetector) lastLatency() time.Duration { return s.lastCommit.Sub(s.lastProposed) }

// commitsAreSlow reports whether this leader's last commit took an election timeout or longer.
func (c *core) commitsAreSlow() bool { return c.slowDisk.lastLatency() >= c.cfg.electionTimeout() }

// check transfers leadership if the followers have been ahead of the current write for an
// election timeout, and the write has taken twice as long as any recent commit. The first
// condition alone proves nothing: equal disks get out of step by up to a whole sync.
//
// Shared storage may slow down the leader a moment before the others. So they must also
// have committed an entry that was proposed an election timeout into the write.
func (s *slowDiskDetector) check(c *core) {
	began := c.driver.writeStarted()
	if c.role != raft.StateLeader || began.IsZero() || !c.followersAreAhead() {
		return
	}
	if s.aheadSince.Before(began) {
		s.aheadSince = c.now
	}
	stalled := c.now.Sub(began)
	if c.now.Sub(s.aheadSince) < c.cfg.electionTimeout() || stalled < 2*s.slowest {
		return
	}
	if s.lastProposed.Sub(began) < c.cfg.electionTimeout() {
		c.probeDisks()
		return
	}
	s.aheadSince = c.now
	to := c.transfer()
	c.log.Warn("the disk stalls: transferring leadership", "stalled", stalled, "to", to)
}

// followersAreAhead reports whether an entry is committed that this leader has not stored.
func (c *core) followersAreAhead() bool { return c.pending.commit.Load() > c.storedBy(c.cfg.ID) }

// probeDisks proposes an empty entry, unless the followers already have one to store.
func (c *core) probeDisks() {
	if c.uncommittedCount() == 0 {
		_ = c.raw.Propose(nil) // if raft drops it, the next tick tries again
	}
}
