package consensus

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// newLedLab returns a lab with these members, in which node 1 leads and has committed an entry.
func newLedLab(t *testing.T, members *raftpb.ConfState) *lab {
	l := newLab(t, len(memberIDs(members)), func(cfg *Config) {
		cfg.State.ConfState = proto.Clone(members).(*raftpb.ConfState)
	})
	l.elect(1)
	return l
}

// elect makes a node campaign with the help of all higher ids, and fails the test unless it wins.
func (l *lab) elect(id uint64) {
	l.t.Helper()
	for _, n := range l.cores[id-1:] {
		_ = n.c.raw.ForgetLeader()
		n.c.observeState()
	}
	n := l.cores[id-1]
	_ = n.c.raw.Campaign()
	l.run(n)
	l.deliver()
	if n.c.role != raft.StateLeader || !n.c.canRead() {
		l.t.Fatalf("node %d has not won", id)
	}
}

// beginRead begins a read at a node, and returns that node.
func (l *lab) beginRead(id uint64) *labCore {
	n := l.cores[id-1]
	n.reads = nil
	n.c.reads.add([]*pendingRead{{deadline: l.now.Add(time.Hour)}})
	l.run(n)
	return n
}

// read reads at a node, and delivers all messages. It returns the number of hops until the read
// was confirmed, or 0 if it never was, and the number of all messages.
func (l *lab) read(id uint64) (hops, messages int) {
	n := l.beginRead(id)
	for hop := 1; len(l.mail) > 0; hop++ {
		messages += len(l.mail)
		l.hop()
		if hops == 0 && len(n.reads) > 0 {
			hops = hop
		}
	}
	return hops, messages
}

func TestReadTakesOneRoundTrip(t *testing.T) {
	three := &raftpb.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}}
	five := &raftpb.ConfState{Voters: []uint64{1, 2, 3, 4, 5}, Learners: []uint64{6}}
	single := &raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{2}}
	joint := &raftpb.ConfState{Voters: []uint64{1, 2, 4}, VotersOutgoing: []uint64{1, 2, 3}}
	for _, tc := range []struct {
		name     string
		members  *raftpb.ConfState
		reader   uint64
		messages int // once the reader waives the round
	}{
		{"leader of three", three, 1, 6},
		{"follower of three", three, 2, 2},
		{"learner beside three", three, 4, 6},
		{"follower of five", five, 2, 8},
		{"learner beside five", five, 6, 10},
		{"learner beside one", single, 2, 2},
		{"voter of both sets", joint, 2, 2},
		{"voter of the old set", joint, 3, 6},
		{"voter of the new set", joint, 4, 6},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l := newLedLab(t, tc.members)
			if hops, _ := l.read(tc.reader); hops != 2 {
				t.Errorf("the first read took %d hops, want 2", hops)
			}
			l.tick() // commits an entry
			if hops, messages := l.read(tc.reader); hops != 2 || messages != tc.messages {
				t.Errorf("the second read took %d hops and %d messages, want 2 and %d", hops, messages, tc.messages)
			}
			if got, want := l.cores[tc.reader-1].reads, l.cores[0].applied; !slices.Equal(got, []uint64{want}) {
				t.Errorf("the read was confirmed at %v, want %d", got, want)
			}
		})
	}
}

// TestDeposedLeaderHasTooFewTermAcks elects a new leader while the old one and the reader hear
// nothing. Then the reader reaches all nodes, and must get its index from the new leader.
func TestDeposedLeaderHasTooFewTermAcks(t *testing.T) {
	for _, tc := range []struct {
		name    string
		members *raftpb.ConfState
	}{
		{"follower of five", &raftpb.ConfState{Voters: []uint64{1, 2, 3, 4, 5}}},
		{"learner beside three", &raftpb.ConfState{Voters: []uint64{1, 3, 4}, Learners: []uint64{2}}},
		{"voter of the old set", &raftpb.ConfState{Voters: []uint64{1, 3, 4}, VotersOutgoing: []uint64{1, 2, 3, 4, 5}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			const old, reader = 1, 2
			l := newLedLab(t, tc.members)
			l.read(reader)
			l.lose = func(m *raftpb.Message) bool { return m.GetTo() == old || m.GetTo() == reader }
			l.elect(3)
			l.lose = nil
			l.read(reader)
			if got, want := l.cores[reader-1].reads, l.cores[2].applied; !slices.Equal(got, []uint64{want}) {
				t.Errorf("the read was confirmed at %v, but %d is committed", got, want)
			}
		})
	}
}

// TestReaderMissedChanges gives the leader of five voters a reader that still counts three. The
// two are a majority only for the reader.
func TestReaderMissedChanges(t *testing.T) {
	const old, reader = 1, 2
	l := newLedLab(t, &raftpb.ConfState{Voters: []uint64{1, 2, 3, 4, 5}})
	l.read(reader)
	l.cores[reader-1].c.storage.setMembers(1, &raftpb.ConfState{Voters: []uint64{1, 2, 3}})
	if hops, _ := l.read(reader); hops != 4 {
		t.Errorf("the read took %d hops, want the 4 of raft's round", hops)
	}
	l.lose = func(m *raftpb.Message) bool { return m.GetTo() == old || m.GetTo() == reader }
	l.elect(3)
	l.lose = nil
	if hops, _ := l.read(reader); hops != 0 {
		t.Error("a deposed leader confirmed a read with a majority of earlier voters")
	}
}

func TestEncodeVoters(t *testing.T) {
	encode := func(voters, outgoing, learners []uint64) string {
		m := &membership{conf: &raftpb.ConfState{Voters: voters, VotersOutgoing: outgoing, Learners: learners}}
		return string(m.encodeVoters())
	}
	three := encode([]uint64{1, 2, 3}, nil, nil)
	if encode([]uint64{3, 1, 2}, nil, []uint64{4}) != three {
		t.Error("the order of the voters or a learner changes the result")
	}
	for _, sets := range [][2][]uint64{{{1, 2, 4}}, {{1, 2}, {3}}, {{1, 2, 3}, {1}}, {{1, 2, 3 + 1<<32}}} {
		if encode(sets[0], sets[1], nil) == three {
			t.Errorf("%v have the same result as the voters 1, 2 and 3", sets)
		}
	}
}

// TestResponsesToReadRequests checks who sends a term ack, who gives an index, and when raft makes
// its round.
func TestResponsesToReadRequests(t *testing.T) {
	const led, commit, none = handTerm + 1, handLast + 1, -1
	newLeader := func(t *testing.T) *handCore {
		h := newHandCore(t).become("candidate")
		h.receive(peerMessage(raftpb.MsgVoteResp, led, nil))
		return h
	}
	exLeader := func(t *testing.T) *handCore {
		h := newHandCore(t).become("leader")
		for h.c.role == raft.StateLeader { // no peer responds
			h.tick(1)
		}
		return h
	}
	as := func(role string) func(*testing.T) *handCore {
		return func(t *testing.T) *handCore { return newHandCore(t).become(role) }
	}
	for _, tc := range []struct {
		name   string
		node   func(*testing.T) *handCore
		term   uint64
		waives bool
		index  int // in the response, or none
		round  bool
	}{
		{"leader", as("leader"), led, false, commit, true},
		{"leader, round waived", as("leader"), led, true, commit, false},
		{"leader of a later term", as("leader"), led - 1, true, none, true},
		{"leader, reader of an earlier release", as("leader"), 0, false, none, true},
		{"leader before its first commit", newLeader, led, true, none, false},
		{"leader that has stepped down", exLeader, led, true, 0, false},
		{"follower", as("follower"), handTerm, false, 0, false},
		{"restarted node", as("nothing"), handTerm, false, 0, false},
		{"follower in a later term", as("follower"), handTerm - 1, false, none, false},
		{"candidate for the next term", as("candidate"), handTerm, false, none, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := tc.node(t)
			h.sent = nil
			h.receive(peerMessage(raftpb.MsgReadIndex, 0, func(m *raftpb.Message) {
				m.Entries = []*raftpb.Entry{{Data: readContext(2, 1)}}
				m.LogTerm = &tc.term
				m.Context = h.c.storage.members.Load().encodeVoters()
				m.Reject = &tc.waives
			}))
			index, round := none, false
			for _, m := range h.sent {
				switch {
				case isTermAck(m):
					index = int(m.GetIndex())
				case m.GetType() == raftpb.MsgHeartbeat:
					round = true
				default:
					t.Errorf("it sent %v", m)
				}
			}
			if index != tc.index || round != tc.round {
				t.Errorf("index %d and round %v, want %d and %v", index, round, tc.index, tc.round)
			}
		})
	}
}

// TestTermAcksThatProveNothing gives a follower of five voters responses that lack one
// part of the proof.
func TestTermAcksThatProveNothing(t *testing.T) {
	type response struct{ from, nonce, number, index uint64 }
	const nonce = 9 // of a handCore
	for _, tc := range []struct {
		name      string
		responses []response
		confirmed bool
	}{
		{"the leader and a voter", []response{{2, nonce, 2, 7}, {3, nonce, 2, 0}}, true},
		{"both respond to the first request", []response{{3, nonce, 1, 0}, {2, nonce, 1, 7}}, true},
		{"the leader twice", []response{{2, nonce, 2, 7}, {2, nonce, 2, 7}}, false},
		{"the leader and a learner", []response{{2, nonce, 2, 7}, {6, nonce, 2, 0}}, false},
		{"no index", []response{{2, nonce, 2, 0}, {3, nonce, 2, 0}, {4, nonce, 2, 0}}, false},
		{"different requests", []response{{2, nonce, 1, 7}, {3, nonce, 2, 0}}, false},
		{"an earlier process", []response{{2, nonce, 2, 7}, {3, nonce - 1, 2, 0}}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := newHandCore(t).become("follower")
			h.c.storage.setMembers(handCommit, &raftpb.ConfState{Voters: []uint64{1, 2, 3, 4, 5}, Learners: []uint64{6}})
			h.c.reads.add([]*pendingRead{{deadline: h.now.Add(time.Hour)}})
			h.run()
			h.c.peerUp(h.now, 2) // repeats the request
			h.run()
			for _, r := range tc.responses {
				h.c.receive(h.now, r.from, []*raftpb.Message{peerMessage(raftpb.MsgReadIndexResp, handTerm, func(m *raftpb.Message) {
					m.From = &r.from
					m.Entries = []*raftpb.Entry{{Data: readContext(r.nonce, r.number)}}
					m.Reject = new(true)
					m.Index = &r.index
				})})
			}
			got := h.c.advance().reads
			if tc.confirmed != (len(got) == 1) || tc.confirmed && got[0].index != 7 {
				t.Errorf("confirmed: %v, want %v", got, tc.confirmed)
			}
		})
	}
}

// TestReadWithoutTermAcks has followers that drop read requests. Only the first
// read after they began to do so waits for a timeout.
func TestReadWithoutTermAcks(t *testing.T) {
	const reader = 2
	l := newLedLab(t, &raftpb.ConfState{Voters: []uint64{1, 2, 3, 4, 5}})
	drop := func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgReadIndex && m.GetTo() != 1 }
	wantRound := func() {
		t.Helper()
		for range 2 {
			if hops, _ := l.read(reader); hops != 4 {
				t.Fatalf("a read took %d hops, want the 4 of raft's round", hops)
			}
		}
	}
	l.lose = drop
	wantRound()

	l.lose = nil
	l.read(reader)
	l.lose = drop
	began := l.now
	n := l.beginRead(reader)
	l.runUntil(2, func() bool { return len(n.reads) > 0 })
	if took := l.now.Sub(began); len(n.reads) == 0 || took > n.c.cfg.readRetry()+n.c.cfg.Tick {
		t.Fatalf("after %v, the read is confirmed at %v", took, n.reads)
	}
	wantRound()
}

// TestRaftIgnoresTermAckFields passes a request straight to raft.
func TestRaftIgnoresTermAckFields(t *testing.T) {
	l := newLedLab(t, &raftpb.ConfState{Voters: []uint64{1, 2, 3}})
	l.read(2)
	n := l.beginRead(2)
	leader, request := l.cores[0], l.mail[0]
	l.mail = nil
	leader.c.step(request)
	l.run(leader)
	l.deliver()
	if !request.GetReject() || !slices.Equal(n.reads, []uint64{leader.applied}) {
		t.Errorf("%v was confirmed at %v, want %d", request, n.reads, leader.applied)
	}
}
