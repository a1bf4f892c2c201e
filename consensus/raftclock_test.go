package consensus

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// sleep lets time pass like a driver does: it wakes the core only when the core
// asks for it. It returns the number of wakeups.
func (h *handCore) sleep(d time.Duration) (wakes int) {
	end := h.now.Add(d)
	for next := h.c.nextWake(); !next.After(end); next = h.c.nextWake() {
		h.t.Helper()
		if next.After(h.now) {
			h.now = next
		}
		h.c.wake(h.now)
		h.run()
		wakes++
		if wakes > 1e6 {
			h.t.Fatal("it no longer sleeps")
		}
	}
	h.now = end
	return wakes
}

// pause lets time pass during which the process does not run. Then it wakes the
// core before any message from that time is read.
func (h *handCore) pause(d time.Duration) {
	h.now = h.now.Add(d)
	h.c.wake(h.now)
	h.run()
}

// heartbeat delivers a heartbeat from the leader to a follower.
func (h *handCore) heartbeat() { h.receive(peerMessage(raftpb.MsgHeartbeat, handTerm, nil)) }

// count returns the number of messages of a type that were sent since the last
// call.
func (h *handCore) count(typ raftpb.MessageType) (n int) {
	for _, m := range h.sent {
		if m.GetType() == typ {
			n++
		}
	}
	h.sent = nil
	return n
}

// idleLeader returns a leader with no pending work.
func idleLeader(t *testing.T) *handCore {
	h := newHandCore(t).become("leader")
	h.c.reads.inFlight, h.c.reads.queued = nil, nil
	h.run()
	h.sent = nil
	return h
}

// respond delivers the responses of both followers to a heartbeat.
func (h *handCore) respond() {
	for id := range uint64(2) {
		m := peerMessage(raftpb.MsgHeartbeatResp, handTerm+1, func(m *raftpb.Message) { m.From = new(id + 2) })
		h.c.receive(h.now, id+2, []*raftpb.Message{m})
	}
	h.run()
}

func TestIdleFollowerSleeps(t *testing.T) {
	h := newHandCore(t).become("follower")
	for range 100 {
		if n := h.sleep(h.c.cfg.heartbeat()); n > 0 {
			t.Fatalf("it woke %d times between two heartbeats", n)
		}
		h.heartbeat()
	}
}

// TestIdleLeaderWakesForHeartbeats checks that an idle leader wakes up only to send
// heartbeats, and sends them on time.
func TestIdleLeaderWakesForHeartbeats(t *testing.T) {
	h := idleLeader(t)
	for h.count(raftpb.MsgHeartbeat) == 0 {
		h.sleep(h.c.cfg.Tick)
	}
	h.respond()
	for range 100 {
		if n := h.sleep(h.c.cfg.heartbeat()); n != 1 {
			t.Fatalf("it woke %d times in one heartbeat interval", n)
		}
		if n := h.count(raftpb.MsgHeartbeat); n != 2 {
			t.Fatalf("it sent %d heartbeats to 2 followers", n)
		}
		h.respond()
	}
}

// TestSilentLeader checks that a follower that slept campaigns one to two election
// timeouts after it last heard from its leader, even if it gets work meanwhile.
func TestSilentLeader(t *testing.T) {
	for i := range 200 {
		h := newHandCore(t).become("follower")
		h.sleep(h.c.cfg.heartbeat()*time.Duration(i%4)/2 + time.Duration(i)*time.Millisecond)
		h.heartbeat()
		heard := h.now
		timeout := h.c.cfg.electionTimeout()
		h.sent = nil
		h.sleep(time.Duration(i%7) * timeout / 7)
		if i%2 == 0 {
			h.c.propose(h.now, []*Proposal{{Data: []byte("x"), Deadline: h.now.Add(time.Hour), Done: func(any, error) {}}})
			h.run()
		}
		for h.c.role == raft.StateFollower && h.now.Sub(heard) < time.Minute {
			h.sleep(time.Millisecond)
		}
		silent := h.now.Sub(heard)
		if h.count(raftpb.MsgPreVote) != 2 || silent < timeout-h.c.cfg.Tick || silent > 2*timeout+h.c.cfg.Tick {
			t.Fatalf("it campaigned %v after it heard from the leader, with an election timeout of %v", silent, timeout)
		}
	}
}

// TestPausedFollower suspends a process for various times. When it wakes up, it has
// not read its leader's messages, and does not read them for almost another
// heartbeat. It must keep its leader.
func TestPausedFollower(t *testing.T) {
	for _, busy := range []bool{false, true} {
		for _, pauses := range []int{1, 3} {
			for d := time.Millisecond; d < 12*time.Second; d += d/50 + time.Millisecond {
				h := newHandCore(t).become("follower")
				for range pauses {
					h.sleep(h.c.cfg.heartbeat())
					h.heartbeat()
					if busy {
						h.c.propose(h.now, []*Proposal{{Data: []byte("x"), Deadline: h.now.Add(time.Hour), Done: func(any, error) {}}})
						h.run()
					}
					h.pause(d)
					h.sleep(h.c.cfg.heartbeat() - time.Millisecond)
					h.heartbeat()
				}
				// The leader continues with its next heartbeats.
				for range 5 {
					h.sleep(h.c.cfg.heartbeat())
					h.heartbeat()
				}
				if n := h.count(raftpb.MsgPreVote); n > 0 || h.c.leader != 2 {
					t.Fatalf("after %d pauses of %v it requested %d votes, and its leader is %d (busy: %v)", pauses, d, n, h.c.leader, busy)
				}
			}
		}
	}
}

// TestPausedCluster suspends all processes, as if the machine were suspended, for
// longer than an election timeout. The followers must wait for the leader almost as
// long as if they had just heard from it.
func TestPausedCluster(t *testing.T) {
	for i := range 100 {
		h := newHandCore(t).become("follower")
		h.pause(2*h.c.cfg.electionTimeout() + time.Duration(i)*time.Millisecond)
		h.sleep(h.c.cfg.electionTimeout() - 2*h.c.cfg.Tick)
		if n := h.count(raftpb.MsgPreVote); n > 0 {
			t.Fatalf("it requested %d votes", n)
		}
	}
}

// TestNewLeaderCountsAnew checks that a leader elected through a transfer does not
// send a heartbeat too early because it slept as a follower.
func TestNewLeaderCountsAnew(t *testing.T) {
	for slept := time.Duration(0); slept < 350*time.Millisecond; slept += 10 * time.Millisecond {
		h := newHandCore(t).become("follower")
		h.sleep(slept)
		h.receive(peerMessage(raftpb.MsgTimeoutNow, handTerm, nil))
		h.receive(peerMessage(raftpb.MsgVoteResp, handTerm+1, nil))
		if h.c.role != raft.StateLeader {
			t.Fatalf("it became %v", h.c.role)
		}
		h.sent = nil
		h.sleep(h.c.cfg.heartbeat() - h.c.cfg.Tick)
		if n := h.count(raftpb.MsgHeartbeat); n > 0 {
			t.Fatalf("%v after it slept %v it sent %d heartbeats", h.c.cfg.heartbeat()-h.c.cfg.Tick, slept, n)
		}
	}
}

// TestStarvedFollower always wakes a follower too late, by less than a heartbeat,
// and delivers a heartbeat right after. The follower must keep its leader.
func TestStarvedFollower(t *testing.T) {
	for late := time.Duration(0); late < 125*time.Millisecond; late += 5 * time.Millisecond {
		h := newHandCore(t).become("follower")
		for range 20 {
			h.heartbeat()
			h.pause(h.c.nextWake().Sub(h.now) + late)
		}
		if n := h.count(raftpb.MsgPreVote); n > 0 {
			t.Errorf("always %v late, it requested %d votes", late, n)
		}
	}
}

// TestWhatCameIsHeardFirst delivers the leader's heartbeat together with the tick
// at which the follower would campaign. The follower must not campaign.
func TestWhatCameIsHeardFirst(t *testing.T) {
	now := time.Unix(1e9, 0)
	sent := &voteCounter{}
	s, err := OpenStepper(Config{
		ID: 1, Nonce: 1, State: Bootstrap([]uint64{1, 2, 3}), Log: &memLog{}, Machine: newMachine(Meta{}),
		Transport: sent, WallClock: func() int64 { return 1 },
	}, func() time.Time { return now })
	if err != nil {
		t.Fatal(err)
	}
	defer s.Stop()
	heartbeat := func() {
		s.Receive(2, []*raftpb.Message{peerMessage(raftpb.MsgHeartbeat, 1, nil)})
		s.Loop()
		for s.BeginWrite() {
			s.EndWrite()
		}
	}
	heartbeat()
	for try := 0; ; try++ {
		if try == 10_000 {
			t.Fatal("it always campaigns early")
		}
		// Raft draws a random timeout of 18 to 35 ticks whenever it has campaigned.
		for range s.cfg.ElectionTicks*2 - 2 {
			now = now.Add(s.cfg.Tick)
			s.Loop()
		}
		if s.Leader() == 2 {
			break // it will campaign at the next tick
		}
		heartbeat()
	}
	now = now.Add(s.cfg.Tick)
	sent.requests = 0
	s.Receive(2, []*raftpb.Message{peerMessage(raftpb.MsgHeartbeat, 1, nil)})
	s.Loop()
	if sent.requests > 0 || s.Leader() != 2 {
		t.Error("it campaigned although its leader's heartbeat had arrived")
	}
}

// voteCounter is a Transport that counts vote requests.
type voteCounter struct {
	nullTransport
	requests int
}

func (v *voteCounter) Send(ms []*raftpb.Message) {
	for _, m := range ms {
		if m.GetType() == raftpb.MsgPreVote {
			v.requests++
		}
	}
}

// TestLeaderWithoutAnswers checks that a leader steps down one to two election
// timeouts after the last responses of a majority, although it sleeps between
// heartbeats.
func TestLeaderWithoutAnswers(t *testing.T) {
	for answers := range 30 {
		h := idleLeader(t)
		for range answers {
			h.sleep(h.c.cfg.heartbeat())
			h.respond()
		}
		last := h.now
		timeout := h.c.cfg.electionTimeout()
		for h.c.role == raft.StateLeader && h.now.Sub(last) < time.Minute {
			h.sleep(time.Millisecond)
		}
		if alone := h.now.Sub(last); alone > 2*timeout || answers > 0 && alone < timeout-h.c.cfg.heartbeat() {
			t.Errorf("after %d heartbeats it stepped down %v after the last response, with an election timeout of %v", answers, alone, timeout)
		}
	}
}

// TestPausedLeader suspends a leader. Afterwards, it must send its heartbeat at
// once, and remain leader if its followers still respond. If they have elected
// another leader meanwhile, their responses show this.
func TestPausedLeader(t *testing.T) {
	for beats := range 6 {
		for d := time.Millisecond; d < 12*time.Second; d += d/10 + 7*time.Millisecond {
			h := idleLeader(t)
			for range beats {
				h.sleep(h.c.cfg.heartbeat())
				h.respond()
			}
			h.sent = nil
			h.pause(d)
			if n := h.count(raftpb.MsgHeartbeat); d >= h.c.cfg.heartbeat() && n != 2 {
				t.Fatalf("after a pause of %v it sent %d heartbeats", d, n)
			}
			h.respond()
			for range 10 {
				h.sleep(h.c.cfg.heartbeat())
				h.respond()
			}
			if h.c.role != raft.StateLeader {
				t.Fatalf("it stepped down after a pause of %v", d)
			}
		}
	}
}

// TestBusyNodeTicks checks that work with a deadline or a retry does not wait for a
// heartbeat.
func TestBusyNodeTicks(t *testing.T) {
	for what, add := range map[string]func(*handCore){
		"proposal": func(h *handCore) {
			h.c.propose(h.now, []*Proposal{{Data: []byte("x"), Deadline: h.now.Add(time.Hour), Done: func(any, error) {}}})
		},
		"read": func(h *handCore) {
			h.c.reads.add([]*pendingRead{{deadline: h.now.Add(time.Hour), done: func(error) {}}})
		},
		"lost forward": func(h *handCore) { h.c.resend.failedProposal = true },
	} {
		h := newHandCore(t).become("follower")
		h.sleep(h.c.cfg.heartbeat())
		add(h)
		h.run()
		for range 3 {
			if n := h.sleep(10 * h.c.cfg.Tick); n < 10 {
				t.Errorf("%s: it woke %d times in 10 ticks", what, n)
			}
			h.heartbeat()
		}
	}
}
