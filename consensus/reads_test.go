package consensus

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// TestReadSeesWrite checks that a read on any node sees every write that was
// acknowledged on any node.
func TestReadSeesWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		c.leader()
		for i := range 60 {
			writer, reader := c.ids[i%3], c.ids[(i/3)%3]
			c.must(writer, fmt.Sprint(i))
			if err := get(t, "read", c.read(reader, patience)); err != nil {
				t.Fatal(err)
			}
			if got := c.hosts[reader].machine.size(); got != i+1 {
				t.Fatalf("a read at node %d saw %d commands, want %d", reader, got, i+1)
			}
		}
	})
}

// TestOldLeaderConfirmsNothing isolates a leader, which does not notice this at
// first. It must not complete reads until it has found the new leader.
func TestOldLeaderConfirmsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		l := c.leader()
		f := c.followers()[0]
		c.must(l, "old")
		c.net.isolate(l, c.ids)
		read := c.read(l, patience)
		short := c.read(l, 30*time.Millisecond)
		poll.Until(t, "another leader", func() bool { now := c.node(f).Leader(); return now != l && now != 0 })
		c.must(f, "new")
		select {
		case err := <-read:
			t.Fatalf("the old leader completed a read: %v", err)
		default:
		}
		if err := get(t, "expired read", short); err != ErrDeadline {
			t.Errorf("past its deadline: %v", err)
		}
		c.net.heal()
		if err := get(t, "read", read); err != nil {
			t.Fatal(err)
		}
		if got := c.hosts[l].machine.size(); got != 2 {
			t.Errorf("the read saw %d commands", got)
		}
	})
}

// TestReadBeforeFirstCommit checks that no read completes, on a new leader or a
// follower, before the leader has committed an entry of its term.
func TestReadBeforeFirstCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, slowElections)
		l := c.leader()
		c.must(l, "x")
		next := c.followers()[0]
		// The entries of the next leader reach no peer.
		c.net.set(func(w *network) {
			w.filter = func(from, _ uint64, m *raftpb.Message) bool {
				return from != next || m.GetType() != raftpb.MsgApp
			}
		})
		term := c.node(l).Term()
		c.node(l).post(func(k *core, _ time.Time) { k.raw.TransferLeader(next) })
		poll.Until(t, "the other node to know the next leader by heartbeats", func() bool {
			return c.node(next).Role() == "leader" && c.node(l).Leader() == next && c.node(l).Term() > term
		})
		reads := []<-chan error{c.read(next, patience), c.read(l, patience)}
		var heartbeats atomic.Int64
		c.net.set(func(w *network) {
			w.filter = func(from, _ uint64, m *raftpb.Message) bool {
				if from == next && m.GetType() == raftpb.MsgHeartbeat {
					heartbeats.Add(1)
				}
				return from != next || m.GetType() != raftpb.MsgApp
			}
		})
		poll.Until(t, "some heartbeats", func() bool { return heartbeats.Load() > 10 })
		for _, ch := range reads {
			select {
			case err := <-ch:
				t.Fatalf("a read completed before the first commit: %v", err)
			default:
			}
		}
		c.net.set(func(w *network) { w.filter = nil })
		for _, ch := range reads {
			if err := get(t, "read", ch); err != nil {
				t.Error(err)
			}
		}
	})
}

// TestReadRetry loses read requests and responses. The reads must be requested
// again with new contexts, and no context may be used twice.
func TestReadRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		l := c.leader()
		f := c.followers()[0]
		var dropped atomic.Int64
		contexts := make(chan string, 1000)
		c.net.set(func(w *network) {
			w.filter = func(from, _ uint64, m *raftpb.Message) bool {
				if m.GetType() == raftpb.MsgReadIndex {
					contexts <- string(m.GetEntries()[0].GetData())
					return dropped.Add(1) > 2
				}
				return m.GetType() != raftpb.MsgReadIndexResp || dropped.Add(1) > 4
			}
		})
		c.must(l, "x")
		if err := get(t, "read", c.read(f, patience)); err != nil {
			t.Fatal(err)
		}
		close(contexts)
		seen := map[string]bool{}
		for ctx := range contexts {
			if seen[ctx] {
				t.Errorf("context %x was used twice", ctx)
			}
			seen[ctx] = true
		}
		if len(seen) < 3 {
			t.Errorf("only %d requests were sent", len(seen))
		}
	})
}

// A request on a lost connection must not wait for the next retry, which may be seconds away.
func TestReadRepeatedOnNewConnection(t *testing.T) {
	h := newHandCore(t).become("follower")
	h.c.reads.add([]*pendingRead{{deadline: h.now.Add(time.Hour), done: func(error) {}}})
	h.run()
	h.sent = nil
	h.c.peerUp(h.now, 2)
	h.run()
	if len(h.sent) != 1 || h.sent[0].GetType() != raftpb.MsgReadIndex {
		t.Errorf("the node sent %v, want a read request", h.sent)
	}
}

// TestGreeting checks that a peer that reconnects hears from its leader at once,
// not with the next tick. The peer's response must complete only the pending reads.
func TestGreeting(t *testing.T) {
	h := newHandCore(t).become("leader")
	h.sent = nil
	h.c.peerUp(h.now, 2)
	h.run()
	i := slices.IndexFunc(h.sent, func(m *raftpb.Message) bool {
		return m.GetType() == raftpb.MsgHeartbeat && m.GetTo() == 2
	})
	if i < 0 {
		t.Fatalf("no heartbeat for the peer among %v", h.sent)
	}
	h.c.receive(h.now, 2, []*raftpb.Message{peerMessage(raftpb.MsgHeartbeatResp, handTerm+1, func(m *raftpb.Message) {
		m.Context = h.sent[i].GetContext()
	})})
	if got := h.c.advance().reads; len(got) != 1 || len(got[0].reads) != 1 {
		t.Errorf("the response confirmed %v, want the only pending read", got)
	}
}

// TestGreetingOfSingleVoter checks that a learner that reconnects to a single voter
// hears from it at once.
func TestGreetingOfSingleVoter(t *testing.T) {
	l := newLab(t, 2, func(cfg *Config) {
		cfg.State.ConfState = &raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{2}}
	})
	if !l.runUntil(4, func() bool { return l.cores[1].c.leader == 1 }) {
		t.Fatal("the learner has no leader")
	}
	voter := l.cores[0]
	for range voter.c.cfg.HeartbeatTicks { // in every phase between two heartbeats
		voter.c.peerUp(l.now, 2)
		l.run(voter)
		if n := len(l.mail); n != 1 || l.mail[0].GetType() != raftpb.MsgHeartbeat {
			t.Fatalf("the voter sent %v, want a heartbeat", l.mail)
		}
		l.tick()
	}
}

// TestReadOverSlowLink delays responses for longer than the interval at which
// requests are repeated. The response to the first request must still complete the
// read.
func TestReadOverSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, slowElections)
		l := c.leader()
		f := c.followers()[0]
		retry := c.node(f).cfg.readRetry()
		c.net.set(func(w *network) {
			w.link(l, f).delay = 4 * retry
			w.link(f, l).delay = 4 * retry
		})
		begin := time.Now()
		if err := get(t, "read", c.read(f, patience)); err != nil {
			t.Fatal(err)
		}
		if d := time.Since(begin); d > 14*retry {
			t.Errorf("it took %v with a round trip of %v, so the first response was not accepted", d, 8*retry)
		}
	})
}

// TestConfirmedReadExpires blocks the state machine, so that the confirmed index is
// not applied. The read must fail at its deadline.
func TestConfirmedReadExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		l := c.leader()
		f := c.followers()[0]
		resume := make(chan struct{})
		h := c.hosts[f]
		h.machine.with(func() { h.machine.resumeApply = resume })
		c.must(l, "x")
		begin := time.Now()
		if err := get(t, "read", c.read(f, 100*time.Millisecond)); err != ErrDeadline {
			t.Errorf("%v", err)
		}
		if d := time.Since(begin); d > patience/4 {
			t.Errorf("it took %v", d)
		}
		h.machine.with(func() { h.machine.resumeApply = nil })
		close(resume)
		if err := get(t, "read", c.read(f, patience)); err != nil {
			t.Error(err)
		}
	})
}

// TestReadsThroughElections checks that many reads during an election find the new
// leader each time.
func TestReadsThroughElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, func(cfg *Config) {
			slowElections(cfg)
			cfg.HeartbeatTicks = 200 // a request is not repeated within an election timeout
		})
		for i := range 6 {
			l := c.leader()
			c.must(l, fmt.Sprint(i))
			c.node(l).post(func(k *core, _ time.Time) { k.transfer() })
			var reads []<-chan error
			for range 50 {
				for _, id := range c.ids {
					reads = append(reads, c.read(id, patience))
				}
			}
			begin := time.Now()
			for _, ch := range reads {
				if err := get(t, "read", ch); err != nil {
					t.Fatal(err)
				}
			}
			if d := time.Since(begin); d > slowTimeout/2 {
				t.Errorf("reads took %v", d)
			}
			for _, id := range c.ids {
				if got := c.hosts[id].machine.size(); got != i+1 {
					t.Fatalf("node %d has %d commands after its reads, want %d", id, got, i+1)
				}
			}
		}
	})
}

func TestUnansweredRequestsAreBounded(t *testing.T) {
	h := newHandCore(t).become("follower")
	h.c.reads.add([]*pendingRead{{deadline: h.now.Add(time.Hour)}})
	for range 2 * maxRequests {
		h.c.peerUp(h.now, 2) // repeats the request
		h.run()
	}
	if n := len(h.c.reads.inFlight[0].requests); n != maxRequests {
		t.Errorf("the batch has %d requests, want %d", n, maxRequests)
	}
}
