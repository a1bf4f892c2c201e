package consensus

import (
	"time"

	"go.etcd.io/raft/v3"
)

// raftClock decides when raft gets its ticks. A tick that could only change a
// counter does not wake the node: raft gets it later, together with the first one
// that may have an effect. So an idle leader wakes up only to send heartbeats, and
// an idle follower that receives them never wakes up because of the clock. With a
// plain ticker, three idle nodes used 2.5 times the processor time. Owned by the core.
type raftClock struct {
	tick time.Duration
	// base is the time up to which raft has got its ticks, a multiple of tick after
	// the start. due is the time of the next ticks.
	base, due time.Time
	// count is the number of ticks since raft last reset its counter: on a leader
	// since the last heartbeat, otherwise since it heard from the leader. It may be
	// too high, which costs a wakeup, but not too low.
	count int
}

func (k *raftClock) init(cfg *Config, now time.Time) {
	k.tick = cfg.Tick
	k.base = now
	k.due = now.Add(cfg.Tick)
}

// elapsed returns the number of ticks since base.
func (k *raftClock) elapsed(now time.Time) int { return max(0, int(now.Sub(k.base)/k.tick)) }

// restart is called when raft has reset its counter. Raft does so when it hears
// from the leader, and when its role or term changes. Raft then no longer needs the
// ticks that it did not get before.
func (k *raftClock) restart(now time.Time) {
	k.base = k.base.Add(time.Duration(k.elapsed(now)) * k.tick)
	k.count = 0
}

// plan sets due after raft has processed all input. Raft gets its ticks one by one
// in three cases: while something has a deadline or may have to be repeated; while
// there is no leader; and when a follower has not heard from its leader for so long
// that it will soon campaign. In the last case, the node is awake for at least a
// heartbeat before it campaigns. So a process that was suspended or starved has
// time to read what its leader sent meanwhile.
func (k *raftClock) plan(c *core) {
	n := 1
	if c.idle() {
		if c.role == raft.StateLeader {
			n = c.cfg.HeartbeatTicks - k.count
		} else {
			n = c.cfg.ElectionTicks - c.cfg.HeartbeatTicks - 1 - k.count
		}
	}
	// When an idle node gets work, the ticks that it has slept through are due.
	n = max(n, 1, k.elapsed(c.now))
	k.due = k.base.Add(time.Duration(n) * k.tick)
}

// popTicks returns how many ticks raft gets now: the planned ones, once all of them
// have passed. If the driver is late, raft gets no additional ticks, since a
// process that did not run could not receive messages either. If a follower is more
// than a heartbeat late, the whole time counts as one tick, since the process may
// have been suspended during its whole sleep. A leader has at most a heartbeat's
// ticks due, and must send the heartbeat at once.
func (k *raftClock) popTicks(c *core) int {
	if c.now.Before(k.due) {
		return 0
	}
	n := int(k.due.Sub(k.base) / k.tick)
	if c.role != raft.StateLeader && c.now.Sub(k.due) > c.cfg.heartbeat() {
		n = 1
	}
	k.base = k.base.Add(time.Duration(k.elapsed(c.now)) * k.tick)
	k.count += n
	if c.role == raft.StateLeader {
		k.count %= c.cfg.HeartbeatTicks
	}
	return n
}

// idle reports whether nothing here has a deadline or may have to be repeated, so
// that only raft's own clock matters.
func (c *core) idle() bool {
	return c.leader != raft.None && (c.role == raft.StateLeader || c.role == raft.StateFollower) &&
		len(c.queue) == 0 && len(c.forwardedGroups) == 0 && len(c.large) == 0 && !c.resend.failedProposal &&
		len(c.reads.queued) == 0 && len(c.reads.inFlight) == 0 && c.pending.empty()
}
