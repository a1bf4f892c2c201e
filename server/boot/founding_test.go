package boot

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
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
			if why := a.member.NotReady(); !strings.Contains(why, "missing: c at ") || strings.Contains(why, "b at ") {
				return errors.New(why)
			}
			return nil
		})
		if a.consensus.Leader() != 0 || founded(t, a) {
			t.Error("two of three founded a cluster")
		}
		c.start("c")
		c.set("a", "/x", "1")
		if why := a.member.NotReady(); why != "" || !founded(t, a) {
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
			if why := n.member.NotReady(); !strings.Contains(why, "node "+name) || !strings.Contains(why, wrong) {
				return errors.New(why)
			}
			return nil
		})
		if !strings.Contains(c.logs.String(), "its address in this node's --cluster") {
			t.Error("the wrong address was not logged")
		}
	})
}

// TestForeignPeersBeforeTheFounding checks that a node forgets the incarnations of
// peers that it met before the founding. Otherwise it would reject the real
// members.
func TestForeignPeersBeforeTheFounding(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("c")
		c.stop("c")
		wrong := fmt.Sprintf(`{"1": %q, "2": %q}`, strings.Repeat("ab", 16), strings.Repeat("cd", 16))
		if err := os.WriteFile(filepath.Join(c.dir, "c", "peers.json"), []byte(wrong), 0o600); err != nil {
			t.Fatal(err)
		}
		c.start("a", "b", "c")
		c.set("c", "/x", "1")
	})
}

// founded reports whether the data directory of n says that its cluster is founded.
func founded(t *testing.T, n *Node) bool {
	past, err := datadir.OpenPast(n.cfg.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	return past.Founded()
}
