package boot

import (
	"errors"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/datadir"
)

// TestFoundingNeedsAll checks that two of three first members wait for the third
// one, and report that.
func TestFoundingNeedsAll(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b")
		a := c.nodes["a"]
		poll.Retry(t, "only c is missing", func() error {
			if why := a.notReady(); !strings.Contains(why, "missing: c at ") || strings.Contains(why, "b at ") {
				return errors.New(why)
			}
			return nil
		})
		if a.consensus.Leader() != 0 || a.past.Founded() {
			t.Error("two of three founded a cluster")
		}
		c.start("c")
		c.set("a", "/x", "1")
		if why := a.notReady(); why != "" || !a.past.Founded() {
			t.Errorf("afterwards: %q", why)
		}
	})
}

// TestWrongAddressOfTheLeader covers a node that the leader can reach, but that has
// a wrong address for the leader.
func TestWrongAddressOfTheLeader(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.set("a", "/x", "1")
		leader := c.nodes["a"].consensus.Leader()
		name := c.nodes["a"].id.Members[leader-1]
		other := map[string]string{"a": "b", "b": "c", "c": "a"}[name]
		c.stop(other)
		cfg, wrong := c.config(other), c.addr()
		cfg.Cluster = strings.Replace(cfg.Cluster, c.nodes[name].PeerAddr(), wrong, 1)
		n := c.startWith(other, cfg)
		poll.Retry(t, "the node names the address", func() error {
			if why := n.notReady(); !strings.Contains(why, "node "+name) || !strings.Contains(why, wrong) {
				return errors.New(why)
			}
			return nil
		})
		if !strings.Contains(c.logs.String(), "its address in this node's --cluster") {
			t.Error("the wrong address was not logged")
		}
	})
}

// TestNotTaken checks the status of an admitted node to which the leader has not
// sent anything yet.
func TestNotTaken(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a") // without a leader
		a := c.nodes["a"]
		m := &member{id: &datadir.Identity{ID: 4, First: []uint64{1, 2, 3}}, consensus: a.consensus, transport: a.transport}
		n := &Node{member: m, founding: &founding{member: m}}
		n.founded.Store(true)
		if why := n.notReady(); why != notAdded {
			t.Errorf("%q", why)
		}
		n.id.ID = 1
		if why := n.notReady(); why != "" {
			t.Errorf("a member: %q", why)
		}
	})
}
