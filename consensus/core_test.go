package consensus

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// TestVotesAreAskedForOnDisk checks that a candidate requests votes only when its
// term is on disk. Otherwise, it could become leader with only the votes of others,
// lose the term in a crash, and lead the same term again. Two entries would then
// have the same index and term.
func TestVotesAreAskedForOnDisk(t *testing.T) {
	h := newHandCore(t)
	_ = h.c.raw.Campaign()
	h.run()
	h.c.receive(h.now, 2, []*raftpb.Message{peerMessage(raftpb.MsgPreVoteResp, handTerm+1, nil)})
	out := h.c.advance()
	for _, m := range out.send {
		if m.GetType() == raftpb.MsgVote {
			t.Errorf("vote requested from node %d before term %d is on disk", m.GetTo(), m.GetTerm())
		}
	}
	requests := 0
	for _, w := range out.append {
		for _, m := range w.GetResponses() {
			if m.GetType() != raftpb.MsgVote {
				continue
			}
			requests++
			if w.GetTerm() != m.GetTerm() || w.GetVote() != 1 {
				t.Errorf("votes of term %d are requested when term %d and vote %d are stored", m.GetTerm(), w.GetTerm(), w.GetVote())
			}
		}
	}
	if requests != 2 {
		t.Errorf("%d nodes got a vote request, want 2", requests)
	}
}

// TestWriterAnswersInOrder checks that an acknowledgement of entries is released
// before the entries are replaced, even if both writes are queued together.
func TestWriterAnswersInOrder(t *testing.T) {
	log := &memLog{now: logState{base: 1, baseTerm: 1, entries: []*raftpb.Entry{entry(2, 1), entry(3, 1)}}}
	w := newWriter(t, log)
	response := &raftpb.Message{To: new(uint64(1))}
	before := -1
	log.setHook(func(es []*raftpb.Entry) error {
		if len(es) > 0 {
			before = len(w.n.inbox.popAll().stored)
		}
		return nil
	})
	err := w.write([]*raftpb.Message{
		storageMessage(0, 0, nil, response), // entry 3 of term 1 is stored
		storageMessage(2, 1, []*raftpb.Entry{entry(2, 2)}, response),
	})
	if err != nil || before != 1 || len(w.n.inbox.popAll().stored) != 1 {
		t.Errorf("%v; %d responses were released before the entries were replaced, want 1", err, before)
	}
}

// TestOutdatedAnswersAreDropped replaces a leader's entries with another leader's
// before they are written. The first leader must not get an acknowledgement, since
// its entries were never on this disk.
func TestOutdatedAnswersAreDropped(t *testing.T) {
	h := newHandCore(t)
	from := func(id, term uint64) {
		h.c.receive(h.now, id, []*raftpb.Message{peerMessage(raftpb.MsgApp, term, func(m *raftpb.Message) {
			m.From = &id
			m.Index = new(uint64(handLast))
			m.LogTerm = new(uint64(handTerm))
			m.Entries = []*raftpb.Entry{entry(handLast+1, term)}
			m.Commit = new(uint64(handCommit))
		})})
	}
	from(2, handTerm+1)
	from(3, handTerm+2)
	h.run()
	acks := 0
	for _, m := range h.sent {
		if m.GetType() != raftpb.MsgAppResp || m.GetIndex() <= handLast {
			continue
		}
		acks++
		if m.GetTerm() != handTerm+2 || m.GetTo() != 3 {
			t.Errorf("acknowledgement to node %d in term %d of entry %d, which has term %d", m.GetTo(), m.GetTerm(), m.GetIndex(), handTerm+2)
		}
	}
	if acks != 1 {
		t.Errorf("%d acknowledgements of entry %d, want 1", acks, handLast+1)
	}
}

// contactRecorder is a driver that records the last contact with a leader.
type contactRecorder struct {
	testDriver
	at time.Time
}

func (r *contactRecorder) setContact(at time.Time) { r.at = at }

func TestOnlyTheCurrentLeaderIsAContact(t *testing.T) {
	for term, want := range map[uint64]bool{handTerm - 1: false, handTerm: true} {
		h := newHandCore(t)
		r := &contactRecorder{}
		h.c.driver = r
		h.receive(peerMessage(raftpb.MsgHeartbeat, term, nil))
		if r.at.Equal(h.now) != want {
			t.Errorf("after a heartbeat of term %d in term %d, the last contact is at %v", term, handTerm, r.at)
		}
	}
}
