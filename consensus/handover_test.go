package consensus

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// lossyTransport is connected to all nodes but one.
type lossyTransport struct {
	nullTransport
	disconnected *uint64
}

func (t lossyTransport) Connected(id uint64) bool { return id != *t.disconnected }

// TestHandoverEnds lets a transfer fail, and checks for how long the leader holds a command back.
// testdata/elections/slow-successor.txt has a handover that succeeds.
func TestHandoverEnds(t *testing.T) {
	const timeout = 450 * time.Millisecond // until raft abandons a transfer
	for name, c := range map[string]struct {
		commit                             time.Duration
		abandoned, disconnects, lags, hung bool
		want                               time.Duration
	}{
		"fast commits":                      {commit: 300 * time.Millisecond, want: timeout},
		"slow commits":                      {commit: time.Second, want: handoverCommits * time.Second},
		"nobody repeats the transfer":       {commit: time.Second, abandoned: true, want: handoverTimeouts * timeout},
		"the successor disconnects":         {commit: time.Second, abandoned: true, disconnects: true, want: timeout},
		"the successor catches up slowly":   {commit: time.Second, lags: true, want: handoverCommits * time.Second},
		"the successor hangs while it lags": {commit: time.Second, lags: true, hung: true, want: timeout},
	} {
		var disconnected uint64
		l := newLab(t, 3, func(c *Config) { c.Transport = lossyTransport{disconnected: &disconnected} })
		l.elect(1)
		leader := l.cores[0]
		propose := func() {
			leader.c.propose(l.now, []*Proposal{{Data: []byte("x"), Deadline: l.now.Add(time.Hour), Done: func(any, error) {}}})
		}
		if c.lags {
			l.lose = func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgApp }
			before := leader.c.lastIndex
			propose()
			l.runUntil(1000, func() bool { return leader.c.lastIndex > before })
			leader.c.limits.Pipeline = 2 // the uncommitted entry must not hold the next one back
		}
		leader.c.slowDisk.recordCommit(l.now, c.commit)
		began, last := l.now, leader.c.lastIndex
		successor := leader.c.transfer()
		l.lose = func(m *raftpb.Message) bool {
			if c.hung && m.GetTo() == successor {
				return true
			}
			return m.GetType() == raftpb.MsgTimeoutNow || c.lags && m.GetType() == raftpb.MsgApp
		}
		propose()
		if c.disconnects {
			disconnected = successor
		}
		l.runUntil(1000, func() bool {
			if leader.c.lastIndex == last && !c.abandoned {
				leader.c.transfer() // as the controller does
			}
			return leader.c.lastIndex > last
		})
		// Raft's own transfer, of one election timeout, may be under way when the handover ends.
		if took := l.now.Sub(began); took < c.want || took > c.want+leader.c.cfg.electionTimeout() {
			t.Errorf("%s: the command waited for %v, want %v", name, took, c.want)
		}
	}
}

// TestHandoverDoesNotResume lets the successor of an abandoned transfer hang later.
func TestHandoverDoesNotResume(t *testing.T) {
	l := newLab(t, 3, nil)
	l.elect(1)
	leader := l.cores[0].c
	leader.slowDisk.recordCommit(l.now, 10*time.Second)
	successor := leader.transfer()
	l.lose = func(m *raftpb.Message) bool { return m.GetTo() == successor && m.GetType() != raftpb.MsgHeartbeat }
	l.runUntil(1000, func() bool { return !leader.handover.isActive(leader) })

	l.lose = func(m *raftpb.Message) bool { return m.GetTo() == successor }
	leader.propose(l.now, []*Proposal{{Data: []byte("x"), Deadline: l.now.Add(time.Hour), Done: func(any, error) {}}})
	end := l.now.Add(handoverTimeouts * leader.cfg.electionTimeout())
	l.runUntil(1000, func() bool { return l.now.After(end) })
	if leader.handover.isActive(leader) {
		t.Error("the leader holds entries back for a successor that lacks one")
	}
}
