package consensus

import (
	"time"

	"go.etcd.io/raft/v3"
)

// resendTimer forwards commands again that a leader has had for a long time. The
// leader may have dropped them for lack of room, or because earlier commands were
// lost.
type resendTimer struct {
	started  time.Time
	lastID   uint64 // last id assigned when started was set
	interval time.Duration
	// gaveUp is set when this node has failed a proposal that the leader may not
	// have received. The leader then accepts no later commands until a forward says
	// that no commands precede it.
	gaveUp bool
}

// resendTimeouts is the first interval, in election timeouts.
const resendTimeouts = 2

func (r *resendTimer) check(c *core) {
	first := resendTimeouts * c.cfg.electionTimeout()
	if c.role == raft.StateLeader || c.leader == raft.None {
		*r = resendTimer{gaveUp: r.gaveUp}
		return
	}
	if r.interval == 0 {
		*r = resendTimer{started: c.now, lastID: c.pending.lastAssigned(), interval: first, gaveUp: r.gaveUp}
	}
	if c.now.Sub(r.started) < r.interval {
		return
	}
	// Sending everything again costs most when the leader is slow, so the interval
	// grows.
	stillPending := c.pending.hasUpTo(r.lastID, c.term)
	if stillPending || r.gaveUp {
		c.requeueForwarded()
	}
	if stillPending {
		r.interval = min(2*r.interval, 16*first)
		c.reads.probe(c, c.now.Add(2*r.interval)) // is the leader slow, or can't it hear this node?
	} else {
		r.interval = first
	}
	r.started, r.lastID, r.gaveUp = c.now, c.pending.lastAssigned(), false
}
