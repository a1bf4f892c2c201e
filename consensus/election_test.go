package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// slowElections sets an election timeout of four seconds. If something takes less
// time, it did not wait for an election timeout.
func slowElections(cfg *Config) { cfg.ElectionTicks = 400 }

const slowTimeout = 400 * testTick

// TestFirstLeader checks that nodes that start together do not wait for an election
// timeout.
func TestFirstLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		newCluster(t, 3, 1, slowElections).leader()
		if d := time.Since(begin); d > slowTimeout/2 {
			t.Errorf("it took %v", d)
		}
	})
}

// TestLeaderDies checks that followers notice the death of the leader's process.
// Within a fraction of an election timeout, they must elect another leader and
// complete the commands that they had forwarded.
func TestLeaderDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, slowElections)
		for round := range 3 {
			l := c.leader()
			c.must(l, fmt.Sprint("before ", round))
			// No message from or to this leader arrives any more, and it does not
			// notice.
			c.net.each(func(from, to uint64, k *link) { k.cut = from == l || to == l })
			answers := map[string]<-chan outcome{}
			for i := range 30 {
				for _, id := range c.followers() {
					cmd := fmt.Sprintf("round %d node %d %d", round, id, i)
					answers[cmd] = c.propose(id, cmd, patience)
				}
			}
			begin := time.Now()
			c.stop(l)
			for cmd, ch := range answers {
				if a := get(t, cmd, ch); a.err != nil {
					t.Fatalf("%s: %v", cmd, a.err)
				}
			}
			if d := time.Since(begin); d > slowTimeout/2 {
				t.Errorf("it took %v", d)
			}
			c.net.heal()
			c.start(l)
			c.checkOnce(c.converge(), answers)
		}
	})
}

// TestSplitVote makes a node a candidate that gets only its own vote, as if the
// only other live node were a candidate too. It must campaign again long before an
// election timeout.
func TestSplitVote(t *testing.T) {
	h := newHandCore(t).become("follower")
	h.c.peerDown(h.now, 2, true)
	for h.c.role != raft.StateCandidate {
		h.now = h.c.nextWake()
		h.c.wake(h.now)
		h.run()
		granted := peerMessage(raftpb.MsgPreVoteResp, h.c.term+1, func(m *raftpb.Message) { m.From = new(uint64(3)) })
		h.c.receive(h.now, 3, []*raftpb.Message{granted})
		h.run()
	}
	rejected := peerMessage(raftpb.MsgVoteResp, h.c.term, func(m *raftpb.Message) {
		m.From = new(uint64(3))
		m.Reject = new(true)
	})
	h.c.receive(h.now, 3, []*raftpb.Message{rejected})
	begin := h.now
	sent := len(h.sent)
	again := func() bool {
		return slices.ContainsFunc(h.sent[sent:], func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgPreVote })
	}
	for !again() {
		if h.c.earlyCampaign.next.IsZero() {
			t.Fatal("it gave up")
		}
		h.now = h.c.nextWake()
		h.c.wake(h.now)
		h.run()
	}
	if d := h.now.Sub(begin); d < 2*campaignRepeat || d > h.c.cfg.electionTimeout()/2 {
		t.Errorf("it campaigned again after %v", d)
	}
}

// TestLateWordOfDeadLeader delivers an old message from a leader whose process is
// already known to be dead. The message must not count as a sign of life.
func TestLateWordOfDeadLeader(t *testing.T) {
	h := newHandCore(t).become("follower")
	h.c.peerDown(h.now, 2, true)
	h.receive(peerMessage(raftpb.MsgHeartbeat, handTerm, nil))
	if h.c.leader != 2 {
		t.Fatalf("the leader is %d, want 2", h.c.leader)
	}
	begin := h.now
	for h.c.role != raft.StatePreCandidate {
		h.now = h.c.nextWake()
		h.c.wake(h.now)
		h.run()
	}
	if d := h.now.Sub(begin); d > campaignRepeat {
		t.Errorf("it campaigned after %v", d)
	}
	// A leader that has connected again is alive.
	h = newHandCore(t).become("follower")
	h.c.peerDown(h.now, 2, true)
	h.c.peerUp(h.now, 2)
	h.receive(peerMessage(raftpb.MsgHeartbeat, handTerm, nil))
	h.tick(2 + int(campaignRepeat/h.c.cfg.Tick))
	if h.c.role != raft.StateFollower || h.c.leader != 2 {
		t.Errorf("role %v, leader %d, want a follower of 2", h.c.role, h.c.leader)
	}
}

// checkOnce checks that the list contains each command exactly once.
func (c *cluster) checkOnce(list []string, answers map[string]<-chan outcome) {
	c.t.Helper()
	times := map[string]int{}
	for _, cmd := range list {
		times[cmd]++
	}
	for cmd := range answers {
		if times[cmd] != 1 {
			c.t.Errorf("%s is applied %d times", cmd, times[cmd])
		}
	}
}

// TestTransferLeadership transfers leadership while nodes propose commands.
func TestTransferLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, slowElections)
		ctx := context.Background()
		for range 5 {
			l := c.leader()
			f := c.followers()[0]
			if err := c.node(f).TransferLeadership(ctx); err != nil {
				t.Fatalf("on a follower: %v", err)
			}
			answers := map[string]<-chan outcome{}
			for i := range 20 {
				for _, id := range c.ids {
					cmd := fmt.Sprint(l, id, i, time.Now())
					answers[cmd] = c.propose(id, cmd, patience)
				}
			}
			if err := c.node(l).TransferLeadership(ctx); err != nil {
				t.Fatal(err)
			}
			if now := c.node(l).Leader(); now == l || now == 0 {
				t.Fatalf("leader %d transferred leadership to %d", l, now)
			}
			for cmd, ch := range answers {
				if a := get(t, cmd, ch); a.err != nil {
					t.Fatalf("%s: %v", cmd, a.err)
				}
			}
			c.checkOnce(c.converge(), answers)
		}
		l := c.leader()
		for _, id := range c.followers() {
			c.net.disconnect(l, id)
		}
		if err := c.node(l).TransferLeadership(ctx); !errors.Is(err, ErrNoLeader) {
			t.Errorf("without connections: %v", err)
		}
		c.net.heal()
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		c.net.set(func(w *network) {
			for _, id := range c.ids {
				if id != l {
					w.link(l, id).cut = true
				}
			}
		})
		if err := c.node(l).TransferLeadership(short); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without a peer: %v", err)
		}
	})
}

// TestLostForwards breaks the connection to the leader repeatedly within one term,
// while forwards are in flight. New forwards are sent before the node hears of the
// new connection. No command may be lost or applied twice.
func TestLostForwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, slowElections)
		l := c.leader()
		f := c.followers()[0]
		term := c.node(l).Term()
		answers := map[string]<-chan outcome{}
		for round := range 20 {
			propose := func(n int) {
				for range n {
					cmd := fmt.Sprint(len(answers))
					answers[cmd] = c.propose(f, cmd, patience)
				}
				poll.Until(t, "commands to be submitted", func() bool {
					n := c.node(f)
					n.pending.mu.Lock()
					defer n.pending.mu.Unlock()
					return n.pending.lastID >= uint64(len(answers))
				})
			}
			propose(5)
			c.net.set(func(w *network) { w.link(f, l).cut = true })
			propose(5) // accepted by the transport, but lost
			c.net.set(func(w *network) { w.link(f, l).cut = false })
			if round%2 == 0 {
				propose(5) // these arrive although their predecessors did not
			}
			c.net.disconnect(f, l)
			c.net.connect(f, l)
		}
		for cmd, ch := range answers {
			if a := get(t, cmd, ch); a.err != nil {
				t.Fatalf("%s: %v", cmd, a.err)
			}
		}
		c.checkOnce(c.converge(), answers)
		if now := c.node(l).Term(); now != term {
			t.Errorf("the term changed from %d to %d, so the test is void", term, now)
		}
	})
}

// TestSilentlyLostForwards checks that a node forwards lost commands again even if
// it is not notified of the loss.
func TestSilentlyLostForwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		l := c.leader()
		f := c.followers()[0]
		c.net.set(func(w *network) { w.link(f, l).dropForward = 1 })
		answers := map[string]<-chan outcome{"a": c.propose(f, "a", patience), "b": c.propose(f, "b", patience)}
		poll.Until(t, "a forward", func() bool {
			var n int
			c.net.set(func(w *network) { n = w.link(f, l).forwards })
			return n > 0
		})
		c.net.set(func(w *network) { w.link(f, l).dropForward = 0 })
		answers["c"] = c.propose(f, "c", patience)
		for cmd, ch := range answers {
			if a := get(t, cmd, ch); a.err != nil {
				t.Fatalf("%s: %v", cmd, a.err)
			}
		}
		c.checkOnce(c.converge(), answers)
	})
}

// TestNoMajority checks that commands that no leader got fail with a definite
// error, and that the outcome of the others is unknown.
func TestNoMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		l := c.leader()
		fs := c.followers()
		f := fs[0]
		c.must(f, "before")

		// The leader is partitioned. The outcome of commands in its log is unknown,
		// but later commands, submitted after it stepped down, fail with a definite
		// error.
		c.net.isolate(l, c.ids)
		unknown := c.propose(l, "into the log of an old leader", 2*time.Second)
		poll.Until(t, "the old leader to step down", func() bool { return c.node(l).Leader() != l })
		definitely := c.propose(l, "undelivered", 50*time.Millisecond)
		if a := get(t, "undelivered", definitely); a.err != ErrDeadline {
			t.Errorf("never submitted: %v", a.err)
		}
		if a := get(t, "into the log", unknown); a.err != ErrUnknown {
			t.Errorf("submitted: %v", a.err)
		}
		c.net.heal()
		c.leader()
		c.must(l, "healed")
		list := c.converge("healed")
		if slices.Contains(list, "undelivered") {
			t.Error("a command was applied after a definite error")
		}

		// A follower whose forward is lost does not know the outcome either, until
		// entries of a later term prove that the command is not in the log.
		l = c.leader()
		f = c.followers()[0]
		c.net.set(func(w *network) { w.link(f, l).cut = true })
		if a := get(t, "lost forward", c.propose(f, "lost", 100*time.Millisecond)); a.err != ErrUnknown {
			t.Errorf("forwarded and lost: %v", a.err)
		}
		c.net.heal()

		// If all other nodes are down, new commands and reads fail with a definite
		// error.
		l = c.leader()
		for _, id := range c.ids {
			if id != l {
				c.stop(id)
			}
		}
		poll.Until(t, "the loss of the leader", func() bool { return c.node(l).Leader() == 0 })
		if a := get(t, "alone", c.propose(l, "alone", 50*time.Millisecond)); a.err != ErrDeadline {
			t.Errorf("alone: %v", a.err)
		}
		if err := get(t, "read alone", c.read(l, 50*time.Millisecond)); err != ErrDeadline {
			t.Errorf("read alone: %v", err)
		}
	})
}

// TestOldTermIsDefinite loses a command that was forwarded to the leader of an
// earlier term. The node must submit it again.
func TestOldTermIsDefinite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		l := c.leader()
		f := c.followers()[0]
		c.net.set(func(w *network) { w.link(f, l).dropForward = 1 })
		ch := c.propose(f, "survivor", patience)
		poll.Until(t, "a forward", func() bool {
			var n int
			c.net.set(func(w *network) { n = w.link(f, l).forwards })
			return n > 0
		})
		c.stop(l)
		if a := get(t, "survivor", ch); a.err != nil {
			t.Errorf("%v", a.err)
		}
	})
}

// TestSlowDisk checks that a leader whose disk hangs transfers leadership, and that
// the other nodes continue.
func TestSlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		l := c.leader()
		resume := make(chan struct{})
		free := sync.OnceFunc(func() { close(resume) })
		defer free()
		c.hosts[l].log.setHook(func([]*raftpb.Entry) error { <-resume; return nil })
		stuck := c.propose(l, "stuck", patience)
		f := c.followers()[0]
		poll.Until(t, "another leader", func() bool { return c.node(f).Leader() != l && c.node(f).Leader() != 0 })
		c.must(f, "meanwhile")
		poll.Until(t, "the old leader to follow", func() bool { return c.node(l).Leader() != l })
		c.hosts[l].log.setHook(nil)
		free()
		if a := get(t, "stuck", stuck); a.err != nil {
			t.Errorf("stuck: %v", a.err)
		}
		c.converge("meanwhile", "stuck")
	})
}

// TestDiskError checks that a node fails on a disk error and acknowledges nothing
// afterwards.
func TestDiskError(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, 1, nil)
				id := c.leader()
				if role == "follower" {
					id = c.followers()[0]
				}
				c.must(id, "before")
				n := c.node(id)
				broken := errors.New("input/output error")
				c.hosts[id].log.setHook(func([]*raftpb.Entry) error { return broken })
				ch := c.propose(id, "after", patience)
				select {
				case <-n.Done():
				case <-time.After(patience):
					t.Fatal("the node did not fail")
				}
				if err := n.Err(); !errors.Is(err, broken) {
					t.Fatalf("it failed with %v", err)
				}
				last, _ := c.hosts[id].log.LastIndex()
				if err := n.Stop(); !errors.Is(err, broken) {
					t.Errorf("Stop: %v", err)
				}
				if a := get(t, "after", ch); a.err != nil && a.err != ErrUnknown && a.err != ErrStopped {
					t.Errorf("the command: %v", a.err)
				}
				if now, _ := c.hosts[id].log.LastIndex(); now != last {
					t.Errorf("the log grew from %d to %d", last, now)
				}
			})
		})
	}
}
