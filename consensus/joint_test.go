package consensus

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// TestIdleLeaderLeavesJointState checks that a joint state ends after a failed transfer,
// even without writes. Raft would try again only when it has applied another entry.
func TestIdleLeaderLeavesJointState(t *testing.T) {
	l := newLab(t, 3, func(c *Config) {
		c.State.ConfState = &raftpb.ConfState{
			Voters: []uint64{2, 3}, VotersOutgoing: []uint64{1, 2, 3}, LearnersNext: []uint64{1}, AutoLeave: new(true),
		}
	})
	l.lose = func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgTimeoutNow }
	leader := l.cores[0]
	_ = leader.c.raw.Campaign()
	l.run(leader)
	l.deliver()
	if l.leader() != 1 || !leader.c.storage.members.Load().joint() {
		t.Fatal("node 1 does not lead in a joint state, so the test is void")
	}

	for range 3 * leader.c.cfg.ElectionTicks { // lab.tick would propose entries
		l.now = l.now.Add(leader.c.cfg.Tick)
		leader.c.wake(l.now)
		l.run(leader)
		l.deliver()
	}
	if leader.c.storage.members.Load().joint() {
		t.Error("the joint state did not end")
	}
}
