package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

func TestChangeFitsTheMembers(t *testing.T) {
	ids := func(ids ...uint64) []uint64 { return ids }
	m := &membership{conf: &raftpb.ConfState{Voters: ids(1, 2, 3), Learners: ids(4, 5)}}
	for name, tc := range map[string]struct {
		change Change
		want   string // expected in the error; "" for success
	}{
		"add":                    {Change{Add: ids(6)}, ""},
		"swap":                   {Change{Promote: ids(4), Demote: ids(1)}, ""},
		"grow":                   {Change{Promote: ids(4, 5)}, ""},
		"shrink":                 {Change{Demote: ids(1, 2)}, ""},
		"remove":                 {Change{Remove: ids(4)}, ""},
		"nothing":                {Change{}, "no nodes given"},
		"add a member":           {Change{Add: ids(4)}, "add node 4: it is a learner"},
		"promote a voter":        {Change{Promote: ids(1)}, "promote node 1: it is a voter"},
		"promote a non-member":   {Change{Promote: ids(6)}, "promote node 6: it is not a member"},
		"demote a learner":       {Change{Demote: ids(5)}, "demote node 5: it is a learner"},
		"demote all":             {Change{Demote: ids(1, 2, 3)}, "removed all voters"},
		"remove a voter":         {Change{Remove: ids(3)}, "remove node 3: it is a voter, demote it first"},
		"remove a non-member":    {Change{Remove: ids(7)}, "remove node 7: it is not a member"},
		"twice":                  {Change{Promote: ids(4), Remove: ids(4)}, "node 4: invalid or duplicate id"},
		"no id":                  {Change{Add: ids(0)}, "node 0: invalid or duplicate id"},
		"an id reserved by raft": {Change{Add: ids(1<<64 - 1)}, "invalid or duplicate id"},
		"two, the second is bad": {Change{Add: ids(6), Remove: ids(1)}, "node 1"},
	} {
		_, err := tc.change.encode(m)
		switch {
		case tc.want == "" && err != nil:
			t.Errorf("%s: %v", name, err)
		case tc.want != "" && (!errors.Is(err, ErrBadChange) || !strings.Contains(err.Error(), tc.want)):
			t.Errorf("%s: %v, want %q", name, err, tc.want)
		}
	}
}

func TestMajorityOfEachHalf(t *testing.T) {
	joint := &raftpb.ConfState{Voters: []uint64{1, 2, 4}, VotersOutgoing: []uint64{1, 2, 3}}
	for _, tc := range []struct {
		conf *raftpb.ConfState
		ids  []uint64
		want bool
	}{
		{&raftpb.ConfState{Voters: []uint64{1, 2, 3}}, []uint64{1, 3}, true},
		{&raftpb.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4, 5}}, []uint64{1, 4, 5}, false},
		{&raftpb.ConfState{Voters: []uint64{1, 2}}, []uint64{1}, false},
		{joint, []uint64{1, 2}, true},
		{joint, []uint64{1, 3, 4}, true},
		{joint, []uint64{1, 4}, false},
		{joint, []uint64{3, 4}, false},
	} {
		if got := (&membership{conf: tc.conf}).isMajority(func(id uint64) bool { return slices.Contains(tc.ids, id) }); got != tc.want {
			t.Errorf("%v of %v: %v", tc.ids, tc.conf, got)
		}
	}
}

// TestNoEntryBesideAChange checks that a leader proposes no other entry until a
// membership change is committed, even if the next entry is full.
func TestNoEntryBesideAChange(t *testing.T) {
	h := newHandCore(t).become("leader")
	h.c.limits.EntryBytes = 1 // no entry waits for another
	h.tick(1)
	index, err := h.c.change(Change{Add: []uint64{4}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.c.change(Change{Add: []uint64{5}}); !errors.Is(err, ErrChanging) {
		t.Errorf("a second change: %v", err)
	}
	h.c.propose(h.now, []*Proposal{{Data: []byte("x"), Deadline: h.now.Add(time.Hour), Done: func(any, error) {}}})
	h.run()
	h.tick(2)
	if h.c.lastIndex != index {
		t.Fatalf("entry %d was proposed while the change at %d was uncommitted", h.c.lastIndex, index)
	}
	h.sent = nil
	h.receive(peerMessage(raftpb.MsgAppResp, handTerm+1, func(m *raftpb.Message) { m.Index = &index }))
	if h.c.lastIndex != index+1 {
		t.Fatalf("the log ends at %d after the change at %d was committed", h.c.lastIndex, index)
	}
	for _, m := range h.sent {
		if len(m.GetEntries()) > 0 && m.GetCommit() < index {
			t.Errorf("node %d got entry %d before it knew that %d is committed", m.GetTo(), m.GetEntries()[0].GetIndex(), index)
		}
	}
	if got := h.c.storage.members.Load().export(); !slices.Equal(got.Learners, []uint64{4}) || got.Index != index {
		t.Errorf("members %+v, want learner 4 since %d", got, index)
	}
}

// TestPromotedLearnerThatDoesNotKnow promotes a learner, and disconnects the leader
// for good before the learner knows of the promotion. The other two nodes must
// elect a leader.
func TestPromotedLearnerThatDoesNotKnow(t *testing.T) {
	l := newLab(t, 3, func(c *Config) {
		c.State.ConfState = &raftpb.ConfState{Voters: []uint64{1, 2}, Learners: []uint64{3}}
		c.Limits.EntryBytes = 1 // no entry waits for another
	})
	l.runUntil(10, func() bool { return l.leader() != 0 && l.maxEntries() > 3 })
	old := l.leader()
	if old == 0 {
		t.Fatal("no leader")
	}
	other := 3 - old
	leader := l.cores[old-1].c
	var change uint64
	for change == 0 {
		l.tick()
		change, _ = leader.change(Change{Promote: []uint64{3}})
	}
	l.lose = func(m *raftpb.Message) bool {
		switch {
		case m.GetFrom() != old:
			return false
		case m.GetTo() == 3: // node 3 gets no message that shows that the change is committed
			return m.GetCommit() >= change
		}
		return len(m.GetEntries()) > 0 && m.GetEntries()[len(m.GetEntries())-1].GetIndex() > change
	}
	l.run(l.cores[old-1])
	if !l.runUntil(5, func() bool { return l.cores[other-1].applied >= change }) {
		t.Fatal("the change was not committed")
	}
	l.lose = func(m *raftpb.Message) bool { return m.GetFrom() == old || m.GetTo() == old }
	if !l.runUntil(50, func() bool { return l.cores[other-1].c.leader != old && l.cores[other-1].c.leader != 0 }) {
		t.Fatalf("no leader: node %d has entries up to %d, node 3 up to %d and does not know that it is a voter",
			other, l.cores[other-1].c.lastIndex, l.cores[2].c.lastIndex)
	}
}

// TestOnlyVoteMoves moves the only vote to another node, which does not hear that
// it is now the only voter. The node still requests the vote of the old voter, and
// must get it.
func TestOnlyVoteMoves(t *testing.T) {
	l := newLab(t, 2, func(c *Config) {
		c.State.ConfState = &raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{2}}
		c.Limits.EntryBytes = 1 // no entry waits for another
	})
	first, second := l.cores[0].c, l.cores[1].c
	if !l.runUntil(10, func() bool { return l.leader() == 1 && second.lastIndex > 3 }) {
		t.Fatal("no leader")
	}
	var change, end uint64
	l.lose = func(m *raftpb.Message) bool {
		for _, e := range m.GetEntries() {
			if change != 0 && e.GetIndex() > change && e.GetType() == raftpb.EntryConfChangeV2 {
				end = e.GetIndex()
			}
		}
		// Leadership is not transferred, and the leader does not report the end of
		// the joint state.
		return m.GetType() == raftpb.MsgTimeoutNow || end != 0 && m.GetFrom() == 1 && m.GetCommit() >= end && !carriesCommit(m)
	}
	for change == 0 {
		l.tick()
		change, _ = first.change(Change{Promote: []uint64{2}, Demote: []uint64{1}})
	}
	if !l.runUntil(10, func() bool {
		return !slices.Contains(first.storage.confState().GetVoters(), 1) && !first.storage.members.Load().joint()
	}) {
		t.Fatal("the joint state did not end")
	}
	if !second.storage.members.Load().joint() {
		t.Fatal("node 2 already knows of the change, so the test is void")
	}
	if !l.runUntil(50, func() bool { return l.leader() == 2 }) {
		t.Fatalf("no leader: node 1, which does not vote, has entries up to %d, node 2 up to %d", first.lastIndex, second.lastIndex)
	}
}

// TestLeaderThatLosesItsVote checks that a leader that will not vote after the
// joint state transfers leadership, and that the joint state still ends.
func TestLeaderThatLosesItsVote(t *testing.T) {
	l := newLab(t, 3, func(c *Config) {
		c.State.ConfState = &raftpb.ConfState{
			Voters: []uint64{2, 3}, VotersOutgoing: []uint64{1, 2, 3}, LearnersNext: []uint64{1}, AutoLeave: new(true),
		}
	})
	_ = l.cores[0].c.raw.Campaign()
	l.run(l.cores[0])
	l.deliver()
	if l.leader() == 0 {
		t.Fatal("node 1 was not elected, so the test is void")
	}
	without := 0 // ticks without a leader
	ended := func() bool {
		if l.leader() == 0 {
			without++
		}
		for _, n := range l.cores {
			if n.c.storage.members.Load().joint() {
				return false
			}
		}
		return true
	}
	if !l.runUntil(10, ended) {
		t.Fatal("the joint state did not end")
	}
	if l.leader() < 2 || without > 1 {
		t.Errorf("node %d leads, after %d ticks without a leader", l.leader(), without)
	}
	if got := l.cores[1].c.storage.members.Load().export(); !slices.Equal(got.Learners, []uint64{1}) {
		t.Errorf("members %+v, want learner 1", got)
	}
}

// join starts a node that is not a member yet, with the initial state of the first
// members.
func (c *cluster) join(id uint64) {
	c.t.Helper()
	c.hosts[id] = &host{id: id, log: &memLog{}, machine: newMachine(Bootstrap([]uint64{1, 2, 3}))}
	c.ids = append(c.ids, id)
	c.start(id)
}

// change makes ch on the current leader, and retries until it is done.
func (c *cluster) change(ch Change) {
	c.t.Helper()
	poll.Until(c.t, fmt.Sprintf("the change %+v", ch), func() bool {
		for _, id := range c.ids {
			n := c.node(id)
			if n == nil || n.Role() != "leader" {
				continue
			}
			ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
			err := n.changeAndWait(ctx, ch)
			cancel()
			if m := n.storage.members.Load(); err == nil && (m.joint() || !ch.appliedIn(m)) {
				c.t.Fatalf("the change %+v was reported as done, but the members are %+v", ch, n.Members())
			} else if err == nil || errors.Is(err, ErrBadChange) && !m.joint() && ch.appliedIn(m) {
				return true
			}
		}
		return false
	})
}

// changeAt asks one node for a change, and returns its first answer other than
// ErrChanging. A leader gives that one for a moment after its election, and after
// it has reported a change as done.
func (c *cluster) changeAt(id uint64, ch Change) (err error) {
	c.t.Helper()
	poll.Until(c.t, "a node that is ready for a change", func() bool {
		err = c.node(id).changeAndWait(c.t.Context(), ch)
		return !errors.Is(err, ErrChanging)
	})
	return err
}

// TestLearnerJoins checks that a new node catches up even if nothing is written any
// more. It gets the log from its beginning or, if that was compacted, a snapshot
// that lists the node.
func TestLearnerJoins(t *testing.T) {
	for name, installs := range map[string]int{"the whole log": 0, "a short log": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, 1, frequentCheckpoints)
				l := c.leader()
				c.must(l, "before")
				if installs > 0 {
					poll.Until(t, "compacted logs", func() bool {
						c.must(c.leader(), fmt.Sprint("more ", time.Now()))
						return !slices.ContainsFunc(c.ids, func(id uint64) bool { return c.hosts[id].log.state().base <= 1 })
					})
				}
				began := time.Now()
				c.join(4)
				c.change(Change{Add: []uint64{4}})
				c.converge("before")
				if took := time.Since(began); took > quietPeriod/2 {
					t.Errorf("the learner waited %v for the checkpoint of a quiet period", took)
				}
				if got := c.hosts[4].machine.installs; got != installs {
					t.Errorf("%d snapshots were installed, want %d", got, installs)
				}
				poll.Until(t, "the learner to know its role", func() bool { return c.node(4).Role() == "learner" })
				c.must(4, "through the learner")
				if err := get(t, "a read of the learner", c.read(4, patience)); err != nil {
					t.Errorf("a read of the learner: %v", err)
				}
			})
		})
	}
}

// TestSingleVoterMoves moves the vote of a single voter to a learner, which then
// continues alone.
func TestSingleVoterMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1, nil)
		c.must(1, "before")
		c.hosts[2] = &host{id: 2, log: &memLog{}, machine: newMachine(Bootstrap([]uint64{1}))}
		c.ids = append(c.ids, 2)
		c.start(2)
		c.change(Change{Add: []uint64{2}})
		c.converge("before")
		c.change(Change{Promote: []uint64{2}, Demote: []uint64{1}})
		poll.Until(t, "the new voter to lead", func() bool { return c.leader() == 2 })
		c.change(Change{Remove: []uint64{1}})
		c.stop(1)
		c.must(2, "after")
	})
}

// TestSwapWhileAVoterIsDown replaces a voter that is down with a learner. Then the
// cluster must survive another loss. The old voter returns as a learner.
func TestSwapWhileAVoterIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		gone := c.followers()[0]
		c.join(4)
		c.change(Change{Add: []uint64{4}})
		c.stop(gone)
		poll.Until(t, "its silence", func() bool {
			var long, others time.Duration
			for _, m := range c.node(c.leader()).Status().Members {
				if m.ID == gone {
					long = m.Silent
				} else {
					others = max(others, m.Silent)
				}
			}
			return long > time.Minute/10 && others < time.Second
		})
		c.change(Change{Promote: []uint64{4}, Demote: []uint64{gone}})
		next := c.leader()
		c.stop(next)
		c.mustRetry(4, "after the second loss")
		c.start(gone)
		c.start(next)
		poll.Until(t, "the old voter as a learner", func() bool { return c.node(gone).Role() == "learner" })
		c.converge()
	})
}

// TestLeaderKilledDuringSwap kills a leader around each of the two entries of a
// joint change. The other nodes must end the joint state, and survive the loss of
// one more node.
func TestLeaderKilledDuringSwap(t *testing.T) {
	for step := 1; step <= 2; step++ {
		for _, moment := range []string{"before", "after"} {
			t.Run(fmt.Sprintf("%s entry %d is stored", moment, step), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { leaderKilledDuringSwap(t, step, moment == "before") })
			})
		}
	}
}

func leaderKilledDuringSwap(t *testing.T, step int, before bool) {
	c := newCluster(t, 3, 1, frequentCheckpoints)
	c.join(4)
	c.change(Change{Add: []uint64{4}})
	l := c.leader()
	swap := Change{Promote: []uint64{4}, Demote: []uint64{c.followers()[0]}}
	if swap.Demote[0] == 4 {
		swap.Demote[0] = c.followers()[1]
	}
	power := errors.New("power cut")
	// Only the writer uses changes and cut.
	changes := 0
	cut := false
	c.hosts[l].log.setHook(func(es []*raftpb.Entry) error {
		for _, e := range es {
			if e.GetType() != raftpb.EntryNormal {
				changes++
			}
		}
		if cut || before && changes == step {
			return power
		}
		cut = changes == step
		return nil
	})
	err := c.changeAt(l, swap)
	if err != nil && !errors.Is(err, ErrUnknown) {
		t.Fatal(err)
	}
	c.writeUntilFailed(c.node(l))
	c.stop(l)
	c.change(swap)
	c.start(l)
	for _, id := range c.ids {
		poll.Until(t, fmt.Sprintf("the new members on node %d", id), func() bool {
			m := c.node(id).storage.members.Load()
			return !m.joint() && swap.appliedIn(m)
		})
	}
	c.stop(c.leader())
	c.mustRetry(c.leader(), "without one voter")
}

// TestRemovedNode demotes and removes a voter. The node must learn of its removal,
// and must not disturb the others.
func TestRemovedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes := make(chan Members, 100)
		var gone uint64
		c := newCluster(t, 3, 1, func(cfg *Config) {
			id := cfg.ID
			cfg.Hooks.Members = func(m Members) {
				if id == gone {
					changes <- m
				}
			}
		})
		gone = c.leader()
		if err := c.changeAt(gone, Change{Remove: []uint64{gone}}); !errors.Is(err, ErrBadChange) {
			t.Errorf("a leader that removes itself: %v", err)
		}
		poll.Until(t, "another leader", func() bool {
			return errors.Is(c.changeAt(gone, Change{Demote: []uint64{gone}}), ErrNotLeader) && c.leader() != gone
		})
		c.change(Change{Demote: []uint64{gone}})
		c.change(Change{Remove: []uint64{gone}})
		for m := range changes {
			if !slices.Contains(m.Voters, gone) && !slices.Contains(m.Learners, gone) {
				break
			}
		}
		l := c.leader()
		term := c.node(l).Term()
		synctest.Sleep(time.Minute) // many election timeouts
		c.must(l, "without it")
		if got := c.node(l).Term(); got != term {
			t.Errorf("the term rose from %d to %d", term, got)
		}
	})
}

// TestCheckpointNow checks that the checkpoint contains what was applied before the
// call, and that the log is not compacted.
func TestCheckpointNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		n := c.node(c.followers()[0])
		for i := range 5 {
			c.must(n.cfg.ID, fmt.Sprint(i))
			at := n.Applied()
			m, err := n.CheckpointNow(t.Context())
			if err != nil || m.Index < at || c.hosts[n.cfg.ID].machine.meta().Index < at {
				t.Fatalf("%d was applied, but the checkpoint is %+v: %v", at, m, err)
			}
		}
		if base := c.hosts[n.cfg.ID].log.state().base; base != 1 {
			t.Errorf("the log begins after %d, want 1", base)
		}
	})
}

// changeAndWait calls Change, and waits until n has applied the change and no joint state remains.
func (n *Node) changeAndWait(ctx context.Context, c Change) error {
	index, err := n.Change(c)
	if err != nil {
		return err
	}
	poll := time.NewTicker(n.cfg.Tick)
	defer poll.Stop()
	for {
		applied := n.Applied() // read before the members, which change first
		switch m := n.storage.members.Load(); {
		case m.index < index && applied >= index:
			return ErrNotLeader // another leader has put another entry at this index
		case m.index < index || m.joint():
		case c.appliedIn(m):
			return nil
		default:
			return ErrUnknown
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
		case <-n.failed:
			return ErrUnknown
		case <-n.stopping:
			return ErrUnknown
		}
	}
}

// proposeAny proposes any membership change that raft supports.
func (n *Node) proposeAny(cc raftpb.ConfChangeI) error {
	_, err := n.inLoop(func(c *core) (uint64, error) { return c.proposeChange(cc) })
	return err
}

// appliedIn reports whether m is the result of the change.
func (c Change) appliedIn(m *membership) bool {
	for _, p := range c.parts() {
		for _, id := range p.ids {
			if m.role(id) != p.after {
				return false
			}
		}
	}
	return true
}
