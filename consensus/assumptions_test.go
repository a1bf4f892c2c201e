package consensus

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// addLearner returns a membership change that a handCore can apply.
func addLearner(id uint64) *raftpb.ConfChangeV2 {
	return &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: &id}}}
}

// TestRaftEmptiesRejectedChange checks that proposeChange notices when raft rejects a change.
func TestRaftEmptiesRejectedChange(t *testing.T) {
	h := newHandCore(t).become("leader")
	if _, err := h.c.proposeChange(addLearner(4)); err != nil {
		t.Fatal(err)
	}
	if index, err := h.c.proposeChange(addLearner(5)); !errors.Is(err, ErrChanging) {
		t.Errorf("a change during another: got index %d, error %v; want %v", index, err, ErrChanging)
	}
}

// TestCampaignBeforeApplyIsQuiet checks that a node logs no warning if raft postpones its
// campaign until a membership change is applied.
func TestCampaignBeforeApplyIsQuiet(t *testing.T) {
	h := newHandCore(t)
	var log strings.Builder
	*h.c.log = *slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	h.c.receive(h.now, 2, []*raftpb.Message{peerMessage(raftpb.MsgApp, handTerm, func(m *raftpb.Message) {
		m.Index = new(uint64(handLast))
		m.LogTerm = new(uint64(handTerm))
		m.Commit = new(uint64(handLast + 1))
		m.Entries = []*raftpb.Entry{{
			Index: m.Commit, Term: m.LogTerm, Type: raftpb.EntryConfChangeV2.Enum(), Data: mustMarshal(addLearner(4)),
		}}
	})})

	_ = h.c.raw.Campaign()
	if role := h.c.raw.BasicStatus().RaftState; role != raft.StateFollower {
		t.Fatalf("the node is a %v, so the test is void", role)
	}
	if log.Len() > 0 {
		t.Errorf("the node has logged %q", log.String())
	}
}

// TestCompactionWaitsForRaft checks that checkpoints keep the entries that raft has not heard
// to be applied. Raft may still read them, and would panic if they were gone.
func TestCompactionWaitsForRaft(t *testing.T) {
	h := newHandCore(t)
	h.log.durable = h.log.state()
	k := newCheckpointer(&Node{cfg: *h.c.cfg, storage: h.c.storage, failed: make(chan struct{})})
	checkpoint := func(index uint64) (first uint64) {
		meta := Meta{Index: index, Term: handTerm, ConfState: h.c.storage.confState()}
		if !k.commit(checkpointJob{meta: meta, commit: func() error { return nil }}) {
			t.Fatalf("the checkpoint at %d has failed", index)
		}
		return h.log.state().base + 1
	}
	commit := peerMessage(raftpb.MsgHeartbeat, handTerm, func(m *raftpb.Message) { m.Commit = new(uint64(handLast)) })
	h.c.receive(h.now, 2, []*raftpb.Message{commit})

	checkpoint(handCommit + 1)
	if first := checkpoint(handCommit + 2); first > handCommit+1 {
		t.Fatalf("the log begins at %d, but raft may read it from %d", first, handCommit+1)
	}

	h.run()
	if first := checkpoint(handLast); first != handLast {
		t.Errorf("after raft has heard of all entries, the log begins at %d, want %d", first, handLast)
	}
}
