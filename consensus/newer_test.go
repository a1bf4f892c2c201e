package consensus

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// TestNewerEntryEndsTheNode checks that a node fails when it finds an entry of a
// newer version. If it skipped the entry, it would differ from the nodes that apply
// it.
func TestNewerEntryEndsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1, nil)
		c.must(1, "before")
		c.stop(1)
		log := c.hosts[1].log
		last, _ := log.LastIndex()
		term, _ := log.Term(last)
		newer := append([]byte{entryVersion + 1}, make([]byte, 20)...)
		if err := log.Append(nil, []*raftpb.Entry{{Index: new(last + 1), Term: new(term), Data: newer}}, true); err != nil {
			t.Fatal(err)
		}
		n := c.start(1)
		get(t, "failure", n.Done())
		if err := n.Err(); !errors.Is(err, ErrNewerFormat) || !strings.Contains(err.Error(), "entry format 2, but this version reads only up to 1") {
			t.Errorf("it failed with %v", err)
		}
		if got := c.hosts[1].machine.list(); len(got) > 1 {
			t.Errorf("it continued: %q", got)
		}
		c.hosts[1].node = nil // Stop returns the error
		_ = n.Stop()
	})
}

// TestNewerCommandEndsTheNode checks that only nodes that can't read a command
// fail, and that they never put it into the log as leaders.
func TestNewerCommandEndsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var old atomic.Uint64
		c := newCluster(t, 3, 1, func(cfg *Config) {
			cfg.CheckVersion = func(command []byte) error {
				if cfg.ID == old.Load() && strings.HasPrefix(string(command), "newer") {
					return errors.New("a newer command")
				}
				return nil
			}
		})
		leader := c.leader()
		old.Store(leader)
		if a := get(t, "forwarded", c.propose(c.followers()[0], "newer 1", time.Second)); a.err == nil {
			t.Error("a leader accepted a command that it can't read")
		}
		c.must(leader, "x")
		late := c.followers()[0]
		old.Store(late)
		c.must(leader, "newer 2")
		n := c.node(late)
		get(t, "failure", n.Done())
		if err := n.Err(); !errors.Is(err, ErrNewerFormat) {
			t.Errorf("it failed with %v", err)
		}
		c.must(leader, "y")
		if got := strings.Join(c.hosts[late].machine.list(), ","); strings.Contains(got, "newer") || strings.Contains(got, "y") {
			t.Errorf("the old node has %q", got)
		}
		c.hosts[late].node = nil
		c.net.set(func(w *network) { delete(w.nodes, late) })
		_ = n.Stop()
	})
}
