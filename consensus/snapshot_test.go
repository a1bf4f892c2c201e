package consensus

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// frequentCheckpoints results in a checkpoint every few entries.
func frequentCheckpoints(cfg *Config) { cfg.CheckpointBytes = 5 * entryCost }

// makeLagging stops a follower, and writes until the other nodes have compacted the
// entries that it lacks.
func makeLagging(t *testing.T, c *cluster) (follower uint64) {
	t.Helper()
	f := c.followers()[0]
	c.must(f, "seen by all")
	c.converge("seen by all")
	c.stop(f)
	at := c.hosts[f].log.state().last()
	for i := 0; ; i++ {
		l := c.leader()
		c.must(l, fmt.Sprint("missed ", i))
		behind := true
		for _, id := range c.ids {
			behind = behind && (id == f || c.hosts[id].log.state().base > at+1)
		}
		if behind {
			return f
		}
	}
}

func TestCatchUpBySnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, frequentCheckpoints)
		for range 3 {
			f := makeLagging(t, c)
			before := c.hosts[f].machine.installs
			c.start(f)
			c.converge(c.mustRetry(f, fmt.Sprint("at ", f, time.Now())))
			if got := c.hosts[f].machine.installs; got != before+1 {
				t.Fatalf("%d snapshots were installed, want one", got-before)
			}
			s := c.hosts[f].log.state()
			if m := c.hosts[f].machine.meta(); s.base > m.Index {
				t.Fatalf("the log begins after %d, but the checkpoint has index %d", s.base, m.Index)
			}
			// The node must also continue after a restart.
			c.stop(f)
			c.start(f)
			c.mustRetry(f, fmt.Sprint("again at ", f, time.Now()))
		}
	})
}

func TestFailedSnapshotIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := newCluster(t, 1, 1, func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		n := c.node(c.leader())
		n.SnapshotSent(2, nil)
		for range 3 {
			n.SnapshotSent(2, errors.New("link broke"))
		}
		c.stop(1)
		const line = `msg="sending a snapshot failed" peer=2 err="link broke" times=`
		if got := log.String(); strings.Count(got, "snapshot failed") != 2 || !strings.Contains(got, line+"1") || !strings.Contains(got, line+"2") {
			t.Errorf("the log lacks one line for the first failure and one for the others:\n%s", got)
		}
	})
}

// TestSkippedIsUnknown checks that commands are not submitted again if a snapshot
// replaced part of the log after they were submitted, since the snapshot may
// contain them.
func TestSkippedIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, frequentCheckpoints)
		l := c.leader()
		f := c.followers()[0]
		// The follower's forwards arrive, but it receives nothing.
		c.net.each(func(_, to uint64, k *link) { k.cut = to == f })
		var chans []<-chan outcome
		for i := range 10 {
			chans = append(chans, c.propose(f, fmt.Sprint("forwarded ", i), 2*patience))
		}
		poll.Until(t, "its commands to be applied", func() bool { return c.hosts[l].machine.size() >= 10 })
		c.moveLeadership(f, l)
		at := c.hosts[f].log.state().last()
		poll.Until(t, "a compacted log", func() bool {
			now := c.leaderExcept(f)
			c.must(now, fmt.Sprint("missed ", time.Now()))
			return c.hosts[now].log.state().base > at+1
		})
		c.net.heal()
		for i, ch := range chans {
			if a := get(t, fmt.Sprint("forwarded ", i), ch); a.err != ErrUnknown {
				t.Errorf("forwarded %d: %v, want ErrUnknown", i, a.err)
			}
		}
		list := c.converge(c.mustRetry(f, "last"))
		for i := range chans {
			cmd := fmt.Sprint("forwarded ", i)
			if n := len(list) - len(slices.DeleteFunc(slices.Clone(list), func(s string) bool { return s == cmd })); n != 1 {
				t.Errorf("%s was applied %d times", cmd, n)
			}
		}
		if c.hosts[f].machine.installs == 0 {
			t.Error("no snapshot was installed, so the test is void")
		}
	})
}

// moveLeadership moves leadership from l to the node that is neither l nor f, so
// that the snapshot has a later term.
func (c *cluster) moveLeadership(f, l uint64) {
	c.t.Helper()
	other := 6 - f - l
	poll.Until(c.t, "the third node to lead", func() bool {
		if c.node(other).Role() == "leader" {
			return true
		}
		c.node(l).post(func(k *core, _ time.Time) { k.raw.TransferLeader(other) })
		return false
	})
}

// leaderExcept returns the leader known to the nodes other than f.
func (c *cluster) leaderExcept(f uint64) uint64 {
	c.t.Helper()
	var leader uint64
	poll.Until(c.t, "a leader", func() bool {
		for _, id := range c.ids {
			if id != f && c.node(id).Role() == "leader" {
				leader = id
				return true
			}
		}
		return false
	})
	return leader
}

// TestCrashBetweenInstallAndReset crashes a node when it has the new state but
// still the old log. Open must repair the log.
func TestCrashBetweenInstallAndReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, frequentCheckpoints)
		f := makeLagging(t, c)
		h := c.hosts[f]
		h.machine.with(func() {
			h.machine.afterInstall = func() { h.log.setHook(func([]*raftpb.Entry) error { return errors.New("power cut") }) }
		})
		n := c.start(f)
		select {
		case <-n.Done():
		case <-time.After(patience):
			t.Fatal("the node did not fail")
		}
		c.stop(f)
		h.machine.with(func() { h.machine.afterInstall = nil })
		if last := h.log.state().last(); last >= h.machine.meta().Index {
			t.Fatalf("the log ends at %d and the state at %d, so the test is void", last, h.machine.meta().Index)
		}
		term := h.log.HardState().GetTerm()
		c.start(f)
		if s := h.log.state(); s.base != h.machine.meta().Index || s.hs.GetTerm() < term {
			t.Errorf("the log begins after %d with term %d, want %d and at least %d", s.base, s.hs.GetTerm(), h.machine.meta().Index, term)
		}
		c.converge(c.mustRetry(f, "repaired"))
	})
}

// slowInstall is a machine that takes long to load a snapshot.
type slowInstall struct {
	*machine
	loaded func()
}

func (m slowInstall) StageSnapshot(meta Meta, r io.Reader) (func() error, func(), error) {
	install, discard, err := m.machine.StageSnapshot(meta, r)
	return func() error {
		time.Sleep(HungAfter)
		m.loaded()
		return install()
	}, discard, err
}

// TestLongInstallIsNoStall checks that the load of a snapshot doesn't count as a hung disk.
func TestLongInstallIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *cluster
		stalled := make(chan time.Duration, 1)
		c = newCluster(t, 3, 1, func(cfg *Config) {
			frequentCheckpoints(cfg)
			id := cfg.ID
			cfg.Machine = slowInstall{cfg.Machine.(*machine), func() { stalled <- c.node(id).Stalled() }}
		})
		c.start(makeLagging(t, c))
		if d := <-stalled; d != 0 {
			t.Errorf("the disk has stalled for %v", d)
		}
	})
}

// TestFailedInstall checks that a node fails if it can't install a snapshot.
func TestFailedInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, frequentCheckpoints)
		f := makeLagging(t, c)
		broken := errors.New("no space")
		c.hosts[f].machine.failInstall = broken
		n := c.start(f)
		select {
		case <-n.Done():
		case <-time.After(patience):
			t.Fatal("the node did not fail")
		}
		if !errors.Is(n.Err(), broken) {
			t.Errorf("it failed with %v", n.Err())
		}
		last := c.hosts[f].log.state()
		if last.base != 1 && last.base >= c.hosts[f].machine.meta().Index+1 {
			t.Errorf("the log was reset to %d", last.base)
		}
	})
}

func snapshotMessage(meta Meta, term, from, to uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgSnap.Enum(), Term: &term, From: &from, To: &to, Snapshot: &raftpb.Snapshot{
		Metadata: &raftpb.SnapshotMetadata{Index: &meta.Index, Term: &meta.Term, ConfState: meta.ConfState}}}
}

// slowDiscard is a machine that discards a staged snapshot only after release is
// closed.
type slowDiscard struct {
	*machine
	release chan struct{}
}

func (m slowDiscard) StageSnapshot(meta Meta, r io.Reader) (func() error, func(), error) {
	install, discard, err := m.machine.StageSnapshot(meta, r)
	return install, func() { <-m.release; discard() }, err
}

// TestSlowDiscard checks that the loop continues while a snapshot that raft did not
// accept is removed from the disk. Afterwards, there must be room for the next one.
func TestSlowDiscard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		c := newCluster(t, 3, 1, func(cfg *Config) { cfg.Machine = slowDiscard{cfg.Machine.(*machine), release} })
		c.must(1, "x")
		c.converge("x")
		l := c.leader()
		f := c.followers()[0]
		n := c.node(f)
		receive := func() error {
			_, r, _ := c.hosts[l].machine.OpenSnapshot()
			return n.ReceiveSnapshot(l, snapshotMessage(c.hosts[l].machine.meta(), n.Term(), l, f), r) // obsolete
		}
		if err := receive(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		ran := make(chan struct{})
		n.post(func(*core, time.Time) { close(ran) })
		synctest.Wait()
		select {
		case <-ran:
		default:
			t.Error("the loop waits until the snapshot is removed")
		}
		if err := receive(); !errors.Is(err, errStagingBusy) {
			t.Errorf("a second snapshot meanwhile: %v", err)
		}
		close(release)
		synctest.Wait()
		if err := receive(); err != nil {
			t.Errorf("a second snapshot afterwards: %v", err)
		}
	})
}

// TestUselessSnapshots checks that snapshots that raft does not accept, that are
// for another node or that come without a state leave room for a valid one.
func TestUselessSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, frequentCheckpoints)
		l := c.leader()
		f := c.followers()[0]
		c.must(l, "x")
		c.converge("x")
		n := c.node(f)
		h := c.hosts[f]
		message := func(term, from, to uint64) *raftpb.Message {
			return snapshotMessage(c.hosts[l].machine.meta(), term, from, to)
		}
		for name, m := range map[string]*raftpb.Message{
			"obsolete":          message(n.Term(), l, f),
			"old term":          message(n.Term()-1, l, f),
			"for another node":  message(n.Term(), l, l),
			"from another node": message(n.Term(), f, f),
		} {
			_, r, _ := c.hosts[l].machine.OpenSnapshot()
			if err := n.ReceiveSnapshot(l, m, r); err != nil && m.GetTerm() != 0 {
				t.Logf("%s: %v", name, err)
			}
			poll.Until(t, name+": the snapshot to be discarded", func() bool {
				h.machine.mu.Lock()
				defer h.machine.mu.Unlock()
				return h.machine.staged == 0
			})
		}
		// A message without a state must be rejected. Otherwise, the writer would
		// find nothing to install.
		m := message(n.Term(), l, f)
		m.Snapshot.Metadata.Index = new(uint64(1000))
		n.Receive(l, []*raftpb.Message{m})
		c.converge("x", c.mustRetry(f, "y"))
		// Only one snapshot can be received at a time.
		if err := n.staged.begin(); err != nil {
			t.Fatal(err)
		}
		_, r, _ := c.hosts[l].machine.OpenSnapshot()
		if err := n.ReceiveSnapshot(l, message(n.Term(), l, f), r); !errors.Is(err, errStagingBusy) {
			t.Errorf("a second snapshot at the same time: %v", err)
		}
		n.staged.release()
		c.stop(f)
		if err := n.ReceiveSnapshot(l, message(1, l, f), r); err == nil {
			t.Error("a stopped node accepted a snapshot")
		}
	})
}

func TestCheckpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, frequentCheckpoints)
		for i := range 60 {
			c.must(uint64(i%3+1), fmt.Sprint(i))
		}
		c.converge()
		for _, id := range c.ids {
			h := c.hosts[id]
			var metas []Meta
			poll.Until(t, "checkpoints", func() bool {
				h.machine.with(func() { metas = slices.Clone(h.machine.checkpoints) })
				if len(metas) < 5 { // a node that gets many entries at once makes a single checkpoint for them
					c.must(id, "more")
				}
				return len(metas) >= 5
			})
			poll.Until(t, "a log compacted to the second last checkpoint", func() bool {
				h.machine.with(func() { metas = slices.Clone(h.machine.checkpoints) })
				return h.log.state().base == metas[len(metas)-2].Index
			})
			for i, m := range metas {
				if i > 0 && m.Index < metas[i-1].Index+5 {
					t.Errorf("checkpoints at %d and %d: too often", metas[i-1].Index, m.Index)
				}
				if len(m.ConfState.GetVoters()) != 3 || m.Term == 0 {
					t.Errorf("checkpoint %+v", m)
				}
			}
			if got := c.node(id).Status().Checkpoint; got != metas[len(metas)-1].Index {
				t.Errorf("the status has checkpoint %d, but the last one has index %d", got, metas[len(metas)-1].Index)
			}
		}
	})
}

// TestOneCheckpointAtATime checks that entries are applied while a checkpoint is
// being made durable.
func TestOneCheckpointAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := prepareCluster(t, 1, 1, frequentCheckpoints)
		h := c.hosts[1]
		resume := make(chan struct{})
		h.machine.resumeCheckpoint = resume
		c.start(1)
		for i := range 40 {
			c.must(1, fmt.Sprint(i))
		}
		if base := h.log.state().base; base != 1 {
			t.Errorf("the log was compacted to %d before a checkpoint was durable", base)
		}
		h.machine.with(func() { h.machine.resumeCheckpoint = nil })
		close(resume)
		c.must(1, "next")
		poll.Until(t, "two checkpoints", func() bool { return h.log.state().base > 1 || c.propose(1, "more", patience) == nil })
	})
}

func TestFailedCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := prepareCluster(t, 1, 1, frequentCheckpoints)
		broken := errors.New("no space")
		c.hosts[1].machine.failCommit = broken
		n := c.start(1)
		for i := range 10 {
			c.propose(1, fmt.Sprint(i), patience)
		}
		for {
			select {
			case <-n.Done():
				if !errors.Is(n.Err(), broken) {
					t.Errorf("it failed with %v", n.Err())
				}
				return
			case <-time.After(testTick):
				c.propose(1, "more", patience)
			}
		}
	})
}

func TestConfChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, frequentCheckpoints)
		l := c.leader()
		change := func(cc raftpb.ConfChangeI) {
			t.Helper()
			poll.Until(t, "a proposed membership change", func() bool {
				return c.node(l).proposeAny(cc) == nil
			})
		}
		node := new(uint64(4))
		change(&raftpb.ConfChange{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: node})
		for _, id := range c.ids {
			poll.Until(t, "a learner", func() bool { return slices.Contains(c.node(id).storage.confState().GetLearners(), 4) })
		}
		// All nodes skip what raft can't apply, and none of them fails.
		change(&raftpb.ConfChangeV2{Transition: raftpb.ConfChangeTransition(77).Enum(), Changes: []*raftpb.ConfChangeSingle{{NodeId: node}}})
		change(&raftpb.ConfChange{Type: raftpb.ConfChangeType(99).Enum(), NodeId: node})
		for i := range 20 {
			c.must(l, fmt.Sprint(i))
		}
		c.converge()
		for _, id := range c.ids {
			poll.Until(t, "the learner in a checkpoint", func() bool {
				return slices.Equal(c.hosts[id].machine.confState().GetLearners(), []uint64{4})
			})
			c.stop(id)
		}
		for _, id := range c.ids {
			c.start(id)
		}
		l = c.leader()
		if got := c.node(l).storage.confState().GetLearners(); !slices.Equal(got, []uint64{4}) {
			t.Errorf("learners after a restart: %v", got)
		}
		// A leader that is removed steps down, and the others continue.
		gone := l
		change(&raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: &gone})
		poll.Until(t, "another leader", func() bool {
			for _, id := range c.ids {
				if id != gone && c.node(id).Role() == "leader" {
					l = id
					return true
				}
			}
			return false
		})
		c.must(l, "without it")
	})
}

func TestCheckpointOffset(t *testing.T) {
	voters := map[uint64]bool{1: true, 2: true, 3: true}
	for id, want := range map[uint64]int64{1: 0, 2: 30, 3: 60, 9: 90} {
		if got := checkpointOffset(id, voters, 90); got != want {
			t.Errorf("node %d begins at %d of 90, want %d", id, got, want)
		}
	}
	if got := checkpointOffset(1, nil, 90); got != 0 {
		t.Errorf("without voters: %d, want 0", got)
	}
}
