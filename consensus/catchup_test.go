package consensus

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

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
			l, writes := w.leader(), 0
			write := func(n int) {
				for range n {
					writes++
					w.must(l, fmt.Sprint("write ", writes))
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
