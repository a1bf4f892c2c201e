package consensus

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// Status is the state of a node.
type Status struct {
	ID, Leader, Term uint64
	// Role is "leader", "follower", "candidate" or "learner".
	Role string
	// Applied is the index of the last applied entry.
	Applied uint64
	// Commit is the index of the last entry that this node knows to be committed.
	Commit uint64
	// Last is the index of the last entry in the log.
	Last uint64
	// Checkpoint is the index of the last entry in the durable checkpoint.
	Checkpoint uint64
	// LogSize is the log's size on disk in bytes, as of the last write.
	LogSize int64
	// Age is the result of Node.Age.
	Age time.Duration
	// Waiting and WaitingReads are the numbers of pending proposals and reads.
	Waiting, WaitingReads int
	Members               []MemberStatus
	// Stalled is the result of Node.Stalled.
	Stalled time.Duration
	// Uncommitted is the time since this leader proposed its oldest entry that is not
	// committed. It is 0 if all entries are committed, or if the node doesn't lead.
	Uncommitted time.Duration
}

// MemberStatus is the state of a member as this node sees it.
type MemberStatus struct {
	ID        uint64
	Voter     bool
	Connected bool
	// Match is the last index that is known to be stored on the member. It is 0 unless this node
	// leads.
	Match uint64
	// Silent is the time since the member's last response, at most the time since the leader's
	// election. It is 0 unless this node leads.
	Silent time.Duration
}

// clusterProgress is the state of the members as known to the leader of term. It is
// immutable.
type clusterProgress struct {
	term    uint64
	at      time.Time
	members map[uint64]memberProgress
	// uncommitted is Status.Uncommitted.
	uncommitted time.Duration
}

type memberProgress struct {
	match        uint64
	lastResponse time.Time
}

// Role returns the node's role: "leader", "follower", "candidate" or "learner".
func (n *Node) Role() string {
	switch n.state.Load().role {
	case raft.StateLeader:
		return "leader"
	case raft.StateCandidate, raft.StatePreCandidate:
		return "candidate"
	}
	if slices.Contains(n.storage.confState().GetLearners(), n.cfg.ID) {
		return "learner"
	}
	return "follower"
}

// Term returns the current term.
func (n *Node) Term() uint64 { return n.state.Load().term }

// Applied returns the index of the last entry applied here.
func (n *Node) Applied() uint64 { return n.appliedIndex.get() }

// QueueLengths returns the lengths of the queues for the writer, the applier and
// the reader.
func (n *Node) QueueLengths() (writer, applier, reader int) {
	return n.writes.len(), n.applies.len(), n.reads.len()
}

// Status returns the node's status. It does not block. On a leader, Uncommitted and the
// state of the members may be progressEvery heartbeats old.
func (n *Node) Status() Status {
	last, _ := n.storage.LastIndex() // there is no error once the log is open
	l := n.state.Load()
	s := Status{
		ID: n.cfg.ID, Leader: l.leader, Term: l.term, Role: n.Role(),
		Applied: n.Applied(), Commit: n.pending.commit.Load(), Last: last,
		Checkpoint: n.storage.lastCheckpoint().Index, LogSize: n.logSize.Load(), Age: n.Age(),
		Waiting: int(n.pendingProposals.Load()), WaitingReads: int(n.pendingReads.Load()),
		Stalled: n.Stalled(),
	}
	p := n.progress.Load()
	if l.role != raft.StateLeader || l.term != p.term {
		p = &clusterProgress{}
	}
	s.Uncommitted = p.uncommitted
	voters := n.storage.voters()
	for _, id := range memberIDs(n.storage.confState()) {
		s.Members = append(s.Members, n.memberStatus(id, voters[id], p))
	}
	return s
}

func (n *Node) memberStatus(id uint64, voter bool, p *clusterProgress) MemberStatus {
	self := id == n.cfg.ID
	m := MemberStatus{ID: id, Voter: voter, Connected: self || n.cfg.Transport.Connected(id)}
	if of, ok := p.members[id]; ok {
		m.Match = of.match
		if !self {
			m.Silent = p.at.Sub(of.lastResponse)
		}
	}
	return m
}

// progressEvery is the interval, in heartbeats, at which a leader publishes the
// state of the members.
const progressEvery = 2

// publishProgress makes a leader's view of the members available to other
// goroutines.
func (n *Node) publishProgress() {
	c := n.core
	old := n.progress.Load()
	if old.term != c.term || c.now.Sub(old.at) >= progressEvery*n.cfg.heartbeat() {
		n.publishProgressNow()
	}
}

// RefreshStatus brings the state of the members in a leader's Status up to date.
func (n *Node) RefreshStatus() {
	_, _ = n.inLoop(func(*core) (uint64, error) { // it fails only if the node stops
		n.publishProgressNow()
		return 0, nil
	})
}

func (n *Node) publishProgressNow() {
	c := n.core
	if c.role != raft.StateLeader {
		return
	}
	p := &clusterProgress{term: c.term, at: c.now, members: map[uint64]memberProgress{}}
	c.raw.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		p.members[id] = memberProgress{match: pr.Match, lastResponse: c.lastResponse[id]}
	})
	if len(c.uncommitted) > 0 {
		p.uncommitted = c.now.Sub(c.uncommitted[0].at)
	}
	n.progress.Store(p)
}
