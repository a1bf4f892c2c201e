package consensus

import (
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// Timing of elections that do not wait for a timeout. The first candidate waits
// until the other nodes have had time to notice the same event. Each further rank
// waits long enough for the previous candidate to win.
const (
	campaignDelay  = 4 * time.Millisecond
	campaignStep   = 15 * time.Millisecond
	campaignRepeat = 40 * time.Millisecond
	campaignTries  = 12
	// candidateRepeats is the number of campaignRepeat periods in which a candidate
	// waits for votes once its campaignHold has ended. By then, the votes are probably split.
	candidateRepeats = 3
)

// earlyCampaign starts a campaign without an election timeout where waiting would bring
// no new information: the leader's process is dead, or the cluster has just
// started. PreVote makes an unnecessary campaign harmless. Owned by the core.
type earlyCampaign struct {
	rand *rand.Rand
	// next is the time of the next campaign, or zero.
	next time.Time
	// tries is the number of campaigns left.
	tries int
	// rounds counts the tries that startIfDue has used up since it last started a campaign. A try
	// starts none while this node is a candidate that still waits for votes.
	rounds int
	// hadLeader is set once a leader was known, which ends the startup.
	hadLeader bool
	connected map[uint64]bool
	// deadLeader is the leader whose process died, and its term. Messages that it
	// sent earlier may still arrive, as if it were alive.
	deadLeader struct{ term, id uint64 }
}

func (e *earlyCampaign) init(cfg *Config) {
	e.rand = rand.New(rand.NewPCG(cfg.Nonce, cfg.ID))
	e.connected = map[uint64]bool{}
}

// leaderKnown is called when a leader becomes known. It cancels the campaigns,
// unless that leader is dead.
func (e *earlyCampaign) leaderKnown(term, id uint64) {
	e.hadLeader = true
	if !e.isDead(term, id) {
		e.next = time.Time{}
		e.tries = 0
	}
}

// isDead reports whether a leader's process is dead. Raft may still name this
// leader, because of messages that the leader sent earlier.
func (e *earlyCampaign) isDead(term, id uint64) bool {
	return id != raft.None && e.tries > 0 && term == e.deadLeader.term && id == e.deadLeader.id
}

// peerUp records a connection. Right after the start, a node that reaches a majority
// campaigns at once, since no node has a leader yet.
func (e *earlyCampaign) peerUp(c *core, id uint64) {
	e.connected[id] = true
	if id == e.deadLeader.id {
		e.deadLeader.id = raft.None
	}
	if e.hadLeader || c.leader != raft.None || !e.next.IsZero() {
		return
	}
	if c.storage.members.Load().isMajority(func(id uint64) bool { return id == c.cfg.ID || e.connected[id] }) {
		e.schedule(c, raft.None)
	}
}

// peerDown records a broken connection. refused means that the peer's process is dead. If
// the peer was the leader, this node schedules campaigns.
func (e *earlyCampaign) peerDown(c *core, id uint64, refused bool) {
	delete(e.connected, id)
	if !refused || id != c.leader || c.role == raft.StateLeader {
		return
	}
	c.log.Info("the leader's process is gone", "leader", id, "term", c.term)
	if err := c.raw.ForgetLeader(); err != nil {
		return
	}
	c.observeState()
	e.deadLeader.term, e.deadLeader.id = c.term, id
	e.schedule(c, id)
}

// schedule plans campaigns by this node's rank among the remaining voters.
func (e *earlyCampaign) schedule(c *core, dead uint64) {
	voters := c.storage.voters()
	if !voters[c.cfg.ID] {
		return
	}
	var ids []uint64
	for id := range voters {
		if id != dead {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	rank := time.Duration(slices.Index(ids, c.cfg.ID))
	e.tries = campaignTries
	e.next = c.now.Add(campaignDelay + rank*campaignStep + e.jitter())
}

func (e *earlyCampaign) jitter() time.Duration {
	return time.Duration(e.rand.Int64N(int64(3 * time.Millisecond)))
}

// startIfDue starts the planned campaign if its time has come.
func (e *earlyCampaign) startIfDue(c *core) {
	if e.next.IsZero() || c.now.Before(e.next) {
		return
	}
	e.next = time.Time{}
	if e.isDead(c.term, c.leader) {
		_ = c.raw.ForgetLeader()
		c.observeState()
	}
	if c.leader != raft.None || c.role == raft.StateLeader || e.tries == 0 {
		return
	}
	if c.campaignHold.isActive(c) {
		e.next = c.now.Add(campaignRepeat + e.jitter()*5)
		return
	}
	e.tries--
	e.rounds++
	if c.role != raft.StateCandidate || e.rounds >= candidateRepeats {
		e.rounds = 0
		_ = c.raw.Campaign()
	}
	if e.tries > 0 {
		e.next = c.now.Add(campaignRepeat + e.jitter()*5)
	}
}

// noLeaderEvery is the interval at which a node logs that it has no leader.
const noLeaderEvery = 5 * time.Second

// noLeaderLog logs that there is no leader, with what an operator needs to find the
// cause. Owned by the core.
type noLeaderLog struct{ since, lastCheck, lastLogged time.Time }

func (w *noLeaderLog) check(c *core) {
	paused := c.now.Sub(w.lastCheck) > c.cfg.electionTimeout() // this process was suspended
	w.lastCheck = c.now
	outsider := !slices.Contains(memberIDs(c.storage.confState()), c.cfg.ID) // it does not take part in elections
	if c.leader != raft.None || paused || outsider {
		w.since = c.now
		return
	}
	if c.now.Sub(w.since) < 4*c.cfg.electionTimeout() || c.now.Sub(w.lastLogged) < noLeaderEvery {
		return
	}
	w.lastLogged = c.now
	var connected []uint64
	for id := range c.storage.voters() {
		if id != c.cfg.ID && c.cfg.Transport.Connected(id) {
			connected = append(connected, id)
		}
	}
	slices.Sort(connected)
	c.log.Warn("no leader: an election needs a majority of the voters", "for", c.now.Sub(w.since).Round(time.Millisecond),
		"role", c.role.String(), "term", c.term, "last", c.lastIndex, "commit", c.pending.commit.Load(), "connected", connected,
		"voters", len(c.storage.voters()), "writing", !c.driver.writeStarted().IsZero())
}
