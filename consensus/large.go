package consensus

import (
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Large commands on thin links. Nothing can overtake a command once it is in the log, or
// on its way to the leader. At 10 Mbit/s, ten values of 1 MiB would delay the heartbeat of
// a session by eight seconds. So large commands wait in a separate queue, and only
// enough of them are in flight to keep the link busy. Small commands don't wait for that
// queue.

const (
	// largeBytes is the size from which a command is large. It takes 50 ms at 10 Mbit/s.
	largeBytes = 64 << 10
	// minWindow is the smallest window. It admits a second value of 1 MiB, which travels
	// while the first is synced and acknowledged.
	minWindow = 3 << 19
	// windowTime is the delay that large commands may cause on links that are fast enough
	// for more than minWindow.
	windowTime = 500 * time.Millisecond
)

func isLarge(command []byte) bool { return len(command) >= largeBytes }

// largeItem is a large proposal of this node, or a forwarded group with a large command.
// Both kinds share one queue, so that the writers of all nodes take turns.
type largeItem struct {
	proposal *Proposal
	group    []byte
}

// largeWindow limits the bytes of large commands in flight to about what has arrived within the
// last windowTime. Owned by the core.
type largeWindow struct {
	at       time.Time // of the last update
	inFlight int
	arrived  float64 // bytes; decays with windowTime
}

// update records how many bytes are in flight now. The others have arrived.
func (w *largeWindow) update(now time.Time, inFlight int) {
	w.arrived += float64(max(0, w.inFlight-inFlight))
	w.arrived *= math.Exp(-max(0, now.Sub(w.at).Seconds()) / windowTime.Seconds())
	w.at = now
	w.inFlight = inFlight
}

func (w *largeWindow) hasRoom() bool { return w.inFlight < max(minWindow, int(w.arrived)) }

// forwardMeter is an optional part of a Transport. Without it, a follower forwards large
// commands at once.
type forwardMeter interface {
	// Forwarding returns the size of the large groups that have not reached the peer yet.
	Forwarding(to uint64) int
}

// bytesInFlight returns the size of a leader's uncommitted entries, or of the large
// commands that are on their way from a follower to the leader.
func (c *core) bytesInFlight() int {
	if c.role == raft.StateLeader {
		n := 0
		for _, e := range c.uncommitted {
			n += e.bytes
		}
		return n
	}
	if m, ok := c.cfg.Transport.(forwardMeter); ok {
		return m.Forwarding(c.leader)
	}
	return 0
}

// releaseLarge moves the first item of c.large to c.queue or c.forwardedGroups, if the window has
// room and both of them are empty. It reports whether the window has room for a waiting item, moved
// or not. If so, the commands in those two must be submitted without delay.
func (c *core) releaseLarge() bool {
	if len(c.large) == 0 || c.gathering {
		return false
	}
	c.window.update(c.now, c.bytesInFlight())
	// Small commands would wait too if the large ones reached the limit of uncommitted bytes.
	if !c.window.hasRoom() || uint64(c.window.inFlight) > c.limits.UncommittedBytes/2 {
		return false
	}
	if c.queuedCount() > 0 {
		return true
	}
	if next := c.large[0]; next.proposal != nil {
		c.queue = append(c.queue, next.proposal)
	} else {
		c.forwardedGroups = append(c.forwardedGroups, next.group)
	}
	c.large = dropFront(c.large, 1)
	return true
}

// largeProposals returns the proposals that wait for room in the window.
func (c *core) largeProposals() []*Proposal {
	var ps []*Proposal
	for _, item := range c.large {
		if item.proposal != nil {
			ps = append(ps, item.proposal)
		}
	}
	return ps
}

// expireLarge fails the waiting proposals whose deadline has passed.
func (c *core) expireLarge() {
	c.large = slices.DeleteFunc(c.large, func(item largeItem) bool {
		if item.proposal == nil || item.proposal.Deadline.After(c.now) {
			return false
		}
		c.out.failed = append(c.out.failed, failedRequest{proposal: item.proposal, err: ErrDeadline})
		return true
	})
}

// dropForwardedGroups drops all forwarded groups. Their senders submit them again.
func (c *core) dropForwardedGroups() {
	c.forwardedGroups = nil
	c.forwardedBytes = 0
	c.large = slices.DeleteFunc(c.large, func(item largeItem) bool { return item.proposal == nil })
}

// trimProbe removes large entries from an append that probes for the end of a follower's
// log. Raft repeats a probe after every heartbeat until it is answered, and the copies
// would block a thin link for seconds. Raft sends the entries when it has the answer.
func (c *core) trimProbe(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgApp || dataBytes(m.GetEntries()) < largeBytes {
		return
	}
	c.raw.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id == m.GetTo() && pr.State == tracker.StateProbe {
			m.Entries = nil
		}
	})
}

func dataBytes(entries []*raftpb.Entry) int {
	n := 0
	for _, e := range entries {
		n += len(e.GetData())
	}
	return n
}
