package consensus

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// campaignHoldTimeouts allows the disks of other voters to be this many election timeouts
// slower than this node's. It is a guess. A campaignHold lasts that long only if a
// message is lost unnoticed, or if a node hangs in the middle of an election.
const campaignHoldTimeouts = 8

// slowestVote limits the estimates of how long a vote takes. They come from measurements, which
// may include an outage of any length.
const slowestVote = 30 * time.Second

// campaignHold keeps a node from interrupting an election that makes progress. An election
// takes two syncs in a row: the candidate's, and then the voters'. On slow disks, a
// timeout would start the next election before any could end.
//
// So a node begins a hold when it votes, for itself or for another node. While the hold is active,
// the node neither starts nor supports another campaign.
//
// A candidate waits while its supporters are a majority. These are the nodes that have just
// granted their pre-votes, and have not rejected it, campaigned or disconnected since. If
// they are too few, other nodes may still vote for it, and get as much time as its own sync
// took. So on fast disks, a split vote is repeated as quickly as without a hold.
//
// A candidate with a fast disk can't know that it needs a slow one. If a vote arrives after it has
// given up, it waits longer in its next campaigns: by twice the time that this vote took.
//
// A node to which leadership is being transferred can't afford to give up once and learn from a
// late vote, because the old leader may win the next campaign. So it waits longer at once: by twice
// the time that the last commit took.
//
// A voter waits until its candidate campaigns again or disconnects.
//
// A hold only delays campaigns, so safety doesn't depend on it. Owned by the core.
type campaignHold struct {
	// term is the last term that had a hold or a leader.
	term uint64
	// candidate is the node that this one has voted for.
	candidate uint64
	// began is the time of the vote, or zero once the hold has ended.
	began time.Time
	// syncTime is the time spent so far on storing the vote.
	syncTime time.Duration
	// lacksMajority is set once this candidate's supporters are no majority.
	lacksMajority bool
	// supporters lists the supporters of this node's latest campaign.
	supporters []uint64
	// votes lists the nodes that have voted for this one.
	votes []uint64
	// lateVote is the longest time that a late vote has taken since the last leader, or 0.
	lateVote time.Duration
	// extension is the extra time of this hold. It is fixed, so a late vote can't revive the hold.
	extension time.Duration
}

// observe begins or ends the hold. st is raft's new state, and c still has the old one.
func (h *campaignHold) observe(c *core, st *raft.BasicStatus) {
	term, vote := st.HardState.GetTerm(), st.HardState.GetVote()
	switch {
	case st.Lead != raft.None:
		won := st.Lead == c.cfg.ID && c.role == raft.StateCandidate
		if won && c.now.Sub(h.began) > c.cfg.heartbeat() {
			c.sendFirstHeartbeats(term)
		}
		*h = campaignHold{term: term}
	case term == h.term:
	case vote == raft.None:
		h.end()
	default:
		*h = campaignHold{term: term, candidate: vote, began: c.now, supporters: h.supporters, lateVote: h.lateVote, extension: 2 * h.lateVote}
		if vote == c.cfg.ID && c.leader != raft.None {
			// A transfer has no pre-votes. The old leader may be stuck or about to exit.
			h.supporters = slices.DeleteFunc(memberIDs(c.storage.confState()), func(id uint64) bool {
				return id == c.leader || !c.cfg.Transport.Connected(id)
			})
			h.extension = 2 * min(c.commitTimer.last, slowestVote)
		}
	}
}

// sendFirstHeartbeats sends heartbeats for the winner of a slow election. The winner steps down
// unless a majority responds within an election timeout. Responses to its first entry wait for the
// disks, and raft's first heartbeat would leave too little time for a long round trip.
func (c *core) sendFirstHeartbeats(term uint64) {
	for _, id := range memberIDs(c.storage.confState()) {
		if id != c.cfg.ID {
			m := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(c.cfg.ID), To: &id, Term: &term}
			c.out.send = append(c.out.send, m)
		}
	}
}

// tick measures syncTime.
func (h *campaignHold) tick(c *core) {
	if h.isActive(c) && c.stalled() > 0 {
		h.syncTime = c.now.Sub(h.began)
	}
}

// isActive reports whether the hold has begun and not yet run out. syncTime counts twice: once for
// this node's own sync, and once in wait, as an estimate for the syncs of the others.
func (h *campaignHold) isActive(c *core) bool {
	if h.began.IsZero() {
		return false
	}
	margin := campaignHoldTimeouts * c.cfg.electionTimeout()
	wait := h.syncTime + margin + h.extension
	if h.lacksMajority {
		wait = min(h.syncTime, margin)
	}
	return c.now.Sub(h.began) < h.syncTime+wait
}

func (h *campaignHold) end() { h.began = time.Time{} }

// withdraw records that a peer no longer takes part in the election.
func (h *campaignHold) withdraw(c *core, peer uint64) {
	if !h.isActive(c) {
		return
	}
	h.supporters = slices.DeleteFunc(h.supporters, func(id uint64) bool { return id == peer })
	supports := func(id uint64) bool { return id == c.cfg.ID || slices.Contains(h.supporters, id) }
	h.lacksMajority = h.candidate == c.cfg.ID && !c.storage.members.Load().isMajority(supports)
	if peer == h.candidate {
		h.end()
	}
}

// recordSent must be called for each message that goes to a peer without waiting for the disk.
func (h *campaignHold) recordSent(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgPreVote {
		h.supporters = nil
	}
}

// receive must see each message of a peer before raft does.
func (h *campaignHold) receive(c *core, m *raftpb.Message) {
	from := m.GetFrom()
	switch m.GetType() {
	case raftpb.MsgPreVoteResp:
		if m.GetTerm() == c.campaignTerm() && !m.GetReject() && !slices.Contains(h.supporters, from) {
			h.supporters = append(h.supporters, from)
		}
	case raftpb.MsgVoteResp:
		if m.GetTerm() == h.term {
			h.recordVote(c, m)
		}
	case raftpb.MsgPreVote:
		if m.GetTerm() > c.term && !slices.Contains(h.votes, from) { // a vote still counts
			h.withdraw(c, from)
		}
	}
}

// recordVote records a response to this node's request for votes in the term of the hold.
func (h *campaignHold) recordVote(c *core, m *raftpb.Message) {
	hasExpired := !h.began.IsZero() && !h.isActive(c)
	if hasExpired {
		h.lateVote = min(max(h.lateVote, c.now.Sub(h.began)), slowestVote)
	}
	if m.GetReject() {
		h.withdraw(c, m.GetFrom())
	} else {
		h.votes = append(h.votes, m.GetFrom())
	}
}

// ignores reports whether m must not reach raft, because it could depose the winner.
func (h *campaignHold) ignores(c *core, m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgPreVote: // a rival that has lost asks for the next term at once
		return m.GetTerm() > c.term && h.isActive(c)
	case raftpb.MsgPreVoteResp: // raft would count a late grant for the previous term
		return !m.GetReject() && m.GetTerm() != c.campaignTerm()
	}
	return false
}

// campaignTerm returns the term that this node wants to lead, or 0.
func (c *core) campaignTerm() uint64 {
	switch c.role {
	case raft.StatePreCandidate:
		return c.term + 1
	case raft.StateCandidate:
		return c.term
	}
	return 0
}

// commitTimer measures the time from the arrival of an entry to its commit, for one entry at a
// time. It tells a follower how slow the disks of a majority are. Owned by the core.
type commitTimer struct {
	// index is the entry that is being timed, or 0.
	index uint64
	// arrived is the time at which that entry arrived.
	arrived time.Time
	// last is the latest result under this leader, or 0.
	last time.Duration
}

func (t *commitTimer) recordAppend(now time.Time, index uint64) {
	if t.index == 0 {
		t.index = index
		t.arrived = now
	}
}

func (t *commitTimer) recordCommit(now time.Time, index uint64) {
	if t.index != 0 && t.index <= index {
		t.last = now.Sub(t.arrived)
		t.index = 0
	}
}

// tieBreaker prevents a split vote between two nodes with equal logs whose pre-votes
// cross. Each grants the other's request, and both would become candidates. That is
// likely if messages or syncs take longer than campaignStep.
//
// The node with the higher id yields: it ignores the pre-votes that others grant it for an election
// timeout. It does so only once in a term, since its rival may be unable to win.
//
// A voter with a slow disk grants both pre-votes much later, and at the same moment. So after a
// late vote, the node yields while its rival keeps asking, for up to twice that vote's time.
// Owned by the core.
type tieBreaker struct {
	// index and logTerm describe the end of the log in this node's latest request.
	index, logTerm uint64
	// term is the last term in which this node yielded.
	term uint64
	// since and until are the start and the end of the time in which it yields.
	since, until time.Time
}

// recordSent must be called for each message that goes to a peer without waiting for the disk.
func (t *tieBreaker) recordSent(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgPreVote {
		t.index, t.logTerm = m.GetIndex(), m.GetLogTerm()
	}
}

// receive makes this node yield if m is the request of a rival that goes first.
func (t *tieBreaker) receive(c *core, m *raftpb.Message) {
	rival := m.GetType() == raftpb.MsgPreVote && c.role == raft.StatePreCandidate && m.GetTerm() == c.term+1
	isEqual := m.GetIndex() == t.index && m.GetLogTerm() == t.logTerm
	if !rival || !isEqual || m.GetFrom() > c.cfg.ID {
		return
	}
	if t.term != m.GetTerm() {
		t.term = m.GetTerm()
		t.since = c.now
		t.until = c.now.Add(c.cfg.electionTimeout())
	}
	if c.now.Sub(t.since) < 2*c.campaignHold.lateVote {
		t.until = c.now.Add(3 * c.cfg.electionTimeout()) // a rival asks again within two
	}
}

// tick restarts the time while the response to the rival waits for this node's disk.
func (t *tieBreaker) tick(c *core) {
	if t.yields(c) && c.stalled() > 0 {
		t.until = c.now.Add(c.cfg.electionTimeout())
	}
}

func (t *tieBreaker) yields(c *core) bool {
	return c.role == raft.StatePreCandidate && t.term == c.term+1 && c.now.Before(t.until)
}

// ignores reports whether m must not reach raft.
func (t *tieBreaker) ignores(c *core, m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgPreVoteResp && !m.GetReject() && t.yields(c)
}
