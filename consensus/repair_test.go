package consensus

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

var errBadSector = errors.New("bad sector")

// damagedLog is a Log whose entries up to an index can't be read.
type damagedLog struct {
	Log
	upTo *atomic.Uint64
}

func (l damagedLog) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	entries, err := l.Log.Entries(lo, hi, maxSize)
	if err == nil && lo <= l.upTo.Load() {
		return nil, errBadSector
	}
	return entries, err
}

// TestRepairForFollower checks that a leader survives entries that it can't read for a
// follower, and sends a snapshot only if the snapshot covers them.
func TestRepairForFollower(t *testing.T) {
	var upTo [4]atomic.Uint64 // by id
	var reports atomic.Uint64
	c := newCluster(t, 3, 1, func(cfg *Config) {
		cfg.ElectionTicks = 60 // so that a busy machine keeps its leader
		cfg.Log = damagedLog{cfg.Log, &upTo[cfg.ID]}
		cfg.Hooks.Damage = func(error) { reports.Add(1) }
	})
	behind := c.followers()[0]
	c.stop(behind)
	command := c.mustRetry(c.leader(), "a")
	c.converge(command)
	leader := c.hosts[c.leader()]
	damaged := leader.node.Applied()
	poll.Until(t, "raft knows what is applied", func() bool { return leader.node.storage.raftApplied.Load() >= damaged })
	upTo[leader.id].Store(damaged)
	c.start(behind)
	poll.Until(t, "the leader tries again", func() bool { return reports.Load() >= 3 })
	offered := make(chan error, 1)
	leader.node.post(func(c *core, _ time.Time) {
		_, err := c.storage.Snapshot()
		offered <- err
	})
	if get(t, "the loop", offered) == nil {
		t.Error("the leader offers a snapshot that ends before the damage")
	}
	if err := leader.node.Repair(t.Context(), leader.machine.Checkpoint); err != nil {
		t.Fatal(err)
	}
	if first, _ := leader.log.FirstIndex(); first <= damaged {
		t.Errorf("the log still begins at %d", first)
	}
	c.converge(command)
}

// TestUnappliedEntryIsDamaged checks that a node fails without a panic if its state lacks an
// entry that it can't read.
func TestUnappliedEntryIsDamaged(t *testing.T) {
	var upTo atomic.Uint64
	c := newCluster(t, 1, 1, func(cfg *Config) { cfg.Log = damagedLog{cfg.Log, &upTo} })
	c.must(c.leader(), "a")
	upTo.Store(c.node(1).Applied())
	c.stop(1)
	n, err := Open(c.config(1))
	if err != nil {
		t.Fatal(err)
	}
	get(t, "the node fails", n.Done())
	if err := n.Stop(); !errors.Is(err, errBadSector) {
		t.Error(err)
	}
}

func TestQuietCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checkpoints atomic.Int64
		cfg := Config{
			ID: 1, State: Bootstrap([]uint64{1}), Log: &memLog{}, Transport: nodeTransport{newNetwork(1), 1}, Tick: time.Second,
			WallClock: func() int64 { return 1 }, Hooks: Hooks{Checkpoint: func(time.Duration, error) { checkpoints.Add(1) }},
		}
		var lowOnSpace atomic.Bool
		cfg.Hooks.LowOnSpace = lowOnSpace.Load
		cfg.Machine = newMachine(cfg.State)
		n, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Stop()
		period := func(what string, bytes int, want int64) {
			t.Helper()
			if bytes > 0 {
				get(t, "a write", propose(t, n, string(make([]byte, bytes)), time.Minute))
			}
			synctest.Sleep(quietPeriod + time.Millisecond)
			if got := checkpoints.Load(); got != want {
				t.Errorf("%s: %d checkpoints, want %d", what, got, want)
			}
		}
		time.Sleep(time.Second) // the first entry begins a period
		period("busy", quietBytes, 0)
		period("still busy", quietBytes, 0)
		period("few writes", 1, 1)
		period("idle", 0, 1)
		period("one more write", 1, 2)
		lowOnSpace.Store(true)
		period("low on space", 1, 2)
		lowOnSpace.Store(false)
		period("enough space again", 0, 3)
	})
}
