package consensus

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// TestNewStorage checks which logs newStorage keeps, resets or rejects.
func TestNewStorage(t *testing.T) {
	entries := func(first uint64, terms ...uint64) (es []*raftpb.Entry) {
		for i, term := range terms {
			es = append(es, &raftpb.Entry{Index: new(first + uint64(i)), Term: new(term)})
		}
		return es
	}
	hard := func(term, vote, commit uint64) *raftpb.HardState {
		return &raftpb.HardState{Term: &term, Vote: &vote, Commit: &commit}
	}
	state := func(index, term uint64) Meta {
		return Meta{Index: index, Term: term, ConfState: &raftpb.ConfState{Voters: []uint64{1}}}
	}
	broken := errors.New("broken")
	for _, tc := range []struct {
		name    string
		log     *memLog
		state   Meta
		refused string
		reset   bool
		term    uint64 // in the hard state afterwards
		vote    uint64
		commit  uint64
	}{
		{name: "new", log: &memLog{}, state: state(1, 1), reset: true, term: 1, commit: 1},
		{name: "fits", log: &memLog{now: logState{1, 1, entries(2, 1, 2, 2), hard(3, 2, 3)}}, state: state(3, 2), term: 3, vote: 2, commit: 3},
		{
			name:   "checkpoint at the log's beginning",
			log:    &memLog{now: logState{3, 2, entries(4, 2), hard(2, 1, 3)}},
			state:  state(3, 2),
			term:   2,
			vote:   1,
			commit: 3,
		},
		{
			name:   "commit index behind the checkpoint",
			log:    &memLog{now: logState{1, 1, entries(2, 1, 2, 2), hard(3, 2, 1)}},
			state:  state(4, 2),
			term:   3,
			vote:   2,
			commit: 4,
		},
		{
			name:   "snapshot installed, log ends before",
			log:    &memLog{now: logState{1, 1, entries(2, 1), hard(5, 2, 2)}},
			state:  state(9, 4),
			reset:  true,
			term:   5,
			vote:   2,
			commit: 9,
		},
		{
			name:   "snapshot installed of a higher term",
			log:    &memLog{now: logState{1, 1, entries(2, 1), hard(3, 2, 2)}},
			state:  state(9, 4),
			reset:  true,
			term:   4,
			commit: 9,
		},
		{
			name:   "snapshot installed, log disagrees",
			log:    &memLog{now: logState{1, 1, entries(2, 1, 1, 1), hard(5, 2, 2)}},
			state:  state(3, 2),
			reset:  true,
			term:   5,
			vote:   2,
			commit: 3,
		},
		{name: "gap", log: &memLog{now: logState{5, 2, entries(6, 2), hard(2, 1, 5)}}, state: state(4, 2), refused: "missing"},
		{name: "lost end", log: &memLog{now: logState{1, 1, entries(2, 1), hard(2, 1, 3)}}, state: state(2, 1), refused: "missing"},
		{
			name:    "checkpoint of another node",
			log:     &memLog{now: logState{1, 1, entries(2, 1, 1, 1), hard(5, 2, 3)}},
			state:   state(3, 2),
			refused: "do not belong together",
		},
		{name: "unreadable", log: &memLog{onTerm: broken, now: logState{1, 1, entries(2, 1, 1), hard(5, 2, 3)}}, state: state(3, 1), refused: "broken"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s, err := newStorage(tc.log, tc.state)
			if tc.refused != "" {
				if err == nil || !strings.Contains(err.Error(), tc.refused) {
					t.Fatalf("error %v, want one about %q", err, tc.refused)
				}
				if tc.log.resets != 0 {
					t.Error("the log was reset")
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if tc.reset != (tc.log.resets == 1) {
				t.Errorf("%d resets", tc.log.resets)
			}
			hs, cs, _ := s.InitialState()
			if hs.GetTerm() != tc.term || hs.GetVote() != tc.vote || hs.GetCommit() != tc.commit || len(cs.GetVoters()) != 1 {
				t.Errorf("%v %v, want term %d vote %d commit %d", hs, cs, tc.term, tc.vote, tc.commit)
			}
		})
	}
}

// failingLog returns errors for its first or last index.
type failingLog struct {
	memLog
	firstErr, lastErr error
}

func (l *failingLog) FirstIndex() (uint64, error) { return 2, l.firstErr }
func (l *failingLog) LastIndex() (uint64, error)  { return 1, l.lastErr }

func TestNewStorageOnABlindLog(t *testing.T) {
	broken := errors.New("broken")
	for _, log := range []*failingLog{{firstErr: broken}, {lastErr: broken}} {
		if _, err := newStorage(log, Bootstrap([]uint64{1})); !errors.Is(err, broken) {
			t.Errorf("got %v", err)
		}
	}
}

// TestConfig checks which configurations Open rejects.
func TestConfig(t *testing.T) {
	good := func() Config {
		return Config{ID: 1, State: Bootstrap([]uint64{1}), Log: &memLog{}, Machine: newMachine(Meta{}), Transport: nodeTransport{}, WallClock: func() int64 { return 0 }}
	}
	for name, spoil := range map[string]func(*Config){
		"no id":           func(c *Config) { c.ID = 0 },
		"no log":          func(c *Config) { c.Log = nil },
		"no machine":      func(c *Config) { c.Machine = nil },
		"no transport":    func(c *Config) { c.Transport = nil },
		"no clock":        func(c *Config) { c.WallClock = nil },
		"no voters":       func(c *Config) { c.State.ConfState = nil },
		"no index":        func(c *Config) { c.State.Index = 0 },
		"a voter twice":   func(c *Config) { c.State = Bootstrap([]uint64{1, 1}) },
		"a voter of id 0": func(c *Config) { c.State = Bootstrap([]uint64{1, 0}) },
		"a log of another node": func(c *Config) {
			c.Log = &memLog{now: logState{base: 7, baseTerm: 1}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := good()
			spoil(&cfg)
			if n, err := Open(cfg); err == nil {
				_ = n.Stop()
				t.Error("it was accepted")
			}
		})
	}
}

// TestCatchUpUnderWrites checks that a node catches up with one snapshot, although
// the others write without a pause and make many checkpoints while they send it. If
// the kept log exceeds its limit, the node needs another snapshot.
func TestCatchUpUnderWrites(t *testing.T) {
	for _, c := range []struct {
		kept      int64 // Limits.CatchUpBytes
		snapshots int
	}{{1 << 20, 1}, {1, 2}} {
		synctest.Test(t, func(t *testing.T) {
			w := newCluster(t, 3, 1, func(cfg *Config) {
				frequentCheckpoints(cfg)
				cfg.Limits.CatchUpBytes = c.kept
			})
			f := makeLagging(t, w)
			before := w.hosts[f].machine.installs
			l := w.leader()
			writes := 0
			write := func(n int) {
				for range n {
					writes++
					w.must(l, fmt.Sprint("write ", writes))
					synctest.Wait() // for a checkpoint, which would otherwise skip later ones
				}
			}
			sent := make(chan chan struct{}) // receives a channel for each snapshot, and closes it
			w.net.set(func(net *network) {
				net.sendSnapshot = func(uint64, uint64, *raftpb.Message) error {
					done := make(chan struct{})
					sent <- done
					<-done
					return nil
				}
			})
			w.start(f)
			for i := range c.snapshots {
				select {
				case done := <-sent:
					if i == c.snapshots-1 {
						w.net.set(func(net *network) { net.sendSnapshot = nil })
					}
					if i == 0 {
						write(50) // about ten checkpoints
					}
					close(done)
				case <-time.After(patience):
					t.Fatal("no snapshot was sent")
				}
			}
			poll.Until(t, "the node to catch up", func() bool {
				write(1)
				return w.node(f).Applied() >= w.node(l).Applied()
			})
			w.converge()
			if got := w.hosts[f].machine.installs - before; got != c.snapshots {
				t.Errorf("with %d bytes of log, %d snapshots were installed, want %d", c.kept, got, c.snapshots)
			}
			poll.Until(t, "the log to be compacted again", func() bool {
				write(1)
				return w.hosts[l].log.state().base+20 > w.node(l).Applied()
			})
		})
	}
}

// TestLogIsKeptForSlowFollower lets node 3 receive a snapshot, and then acknowledge one index.
// The leader must keep the entries after the snapshot until node 3 has passed a checkpoint.
func TestLogIsKeptForSlowFollower(t *testing.T) {
	for name, behind := range map[string]uint64{"an entry before the snapshot": 1, "only the snapshot": 0} {
		t.Run(name, func(t *testing.T) {
			l := newLedLab(t, &raftpb.ConfState{Voters: []uint64{1, 2, 3}})
			leader := l.cores[0]
			c := leader.c
			l.cut[[2]uint64{1, 3}] = true
			respond := func(typ raftpb.MessageType, index uint64) {
				m := &raftpb.Message{Type: typ.Enum(), From: new(uint64(3)), To: new(uint64(1)), Term: new(c.term), Index: &index}
				c.receive(l.now, 3, []*raftpb.Message{m})
				l.run(leader)
			}
			// compact writes two entries, makes a checkpoint, and returns the index after
			// which the log then begins.
			compact := func() uint64 {
				l.tick()
				l.tick()
				c.storage.recordCheckpoint(Meta{leader.applied, c.term, c.storage.confState()})
				if err := c.storage.compact(leader.applied, c.term, c.limits.CatchUpBytes); err != nil {
					t.Fatal(err)
				}
				return leader.log.state().base
			}

			snapshot := compact()
			c.unreachable(3)
			respond(raftpb.MsgHeartbeatResp, 0)
			if got := c.progressOf(3).PendingSnapshot; got != snapshot {
				t.Fatalf("the leader sends a snapshot of index %d, want %d", got, snapshot)
			}
			c.snapshotSent(3, true)
			respond(raftpb.MsgAppResp, snapshot-behind)
			c.snapshotSent(3, false) // node 3 has no room for a second one
			if got := compact(); got != snapshot {
				t.Errorf("the log begins after %d, want %d", got, snapshot)
			}

			l.tick()
			respond(raftpb.MsgAppResp, leader.applied)
			if got := compact(); got != leader.applied {
				t.Errorf("after node 3 has caught up, the log begins after %d, want %d", got, leader.applied)
			}
		})
	}
}

// TestCompactReplacedLog compacts the log of a former leader that has kept entries
// for a follower, and then installed a snapshot. It must not fail.
func TestCompactReplacedLog(t *testing.T) {
	h := newHandCore(t)
	s := h.c.storage
	s.keepFrom(3)
	if err := h.log.Reset(20, handTerm, &raftpb.HardState{Term: new(uint64(handTerm)), Commit: new(uint64(20))}); err != nil {
		t.Fatal(err)
	}
	if err := h.log.Append(nil, []*raftpb.Entry{{Index: new(uint64(21)), Term: new(uint64(handTerm))}}, true); err != nil {
		t.Fatal(err)
	}
	if err := s.compact(21, handTerm, 1<<20); err != nil || h.log.state().base != 21 {
		t.Errorf("the log begins after %d, %v; want 21", h.log.state().base, err)
	}
}

// A purge drops the kept log while node 3 loads a snapshot, so node 3 needs another one.
// The leader must keep the log for that one.
func TestLogIsKeptAfterPurge(t *testing.T) {
	l := newLedLab(t, &raftpb.ConfState{Voters: []uint64{1, 2, 3}})
	leader := l.cores[0]
	c := leader.c
	l.cut[[2]uint64{1, 3}] = true
	respond := func(typ raftpb.MessageType, index uint64) {
		m := &raftpb.Message{Type: typ.Enum(), From: new(uint64(3)), To: new(uint64(1)), Term: new(c.term), Index: &index}
		c.receive(l.now, 3, []*raftpb.Message{m})
		l.run(leader)
	}
	compact := func() uint64 {
		l.tick()
		l.tick()
		c.storage.recordCheckpoint(Meta{leader.applied, c.term, c.storage.confState()})
		if err := c.storage.compact(leader.applied, c.term, c.limits.CatchUpBytes); err != nil {
			t.Fatal(err)
		}
		return leader.log.state().base
	}
	loaded := compact()
	c.unreachable(3)
	respond(raftpb.MsgHeartbeatResp, 0)
	c.snapshotSent(3, true)
	compact()
	if err := c.storage.Compact(leader.applied, c.term); err != nil { // the purge
		t.Fatal(err)
	}
	respond(raftpb.MsgAppResp, loaded)
	respond(raftpb.MsgHeartbeatResp, 0)
	second := c.progressOf(3).PendingSnapshot
	if base := compact(); second == 0 || base != second {
		t.Errorf("the second snapshot has index %d, but the log begins after %d", second, base)
	}
}
