package boot

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/output"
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
		cfg := c.config(other)
		wrong := c.addr()
		cfg.Cluster = strings.Replace(cfg.Cluster, c.nodes[name].PeerAddr(), wrong, 1)
		n := c.startWith(other, cfg)
		c.set(other, "/x", "relayed")
		if warnings := n.warnings(); !strings.Contains(warnings, wrong) {
			t.Errorf("warnings = %q, want the address %s in them", warnings, wrong)
		}

		// With a wrong address for the third node too, there is no relay.
		c.stop(other)
		third := map[string]string{"a": "c", "b": "a", "c": "b"}[name]
		cfg.Cluster = strings.Replace(cfg.Cluster, c.nodes[third].PeerAddr(), c.addr(), 1)
		n = c.startWith(other, cfg)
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
	runs, err := datadir.OpenRunTracker(n.cfg.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	return runs.Founded()
}

// TestNoSecondStoreInPlaceOfAMember covers a member whose disk is not mounted. It
// is started without --cluster, which it would not need if its directory were
// there. It must not create a new store, and must continue when the disk is back.
func TestNoSecondStoreInPlaceOfAMember(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.set("a", "/x", "1")
		addr := c.nodes["c"].PeerAddr()
		c.stop("c")

		empty := t.TempDir()
		_, err := Start(Config{DataDir: empty, Listen: c.addr(), PeerListen: addr, Web: "false", Network: c.network()})
		if err == nil || !strings.Contains(err.Error(), "calls "+addr+" as node 3 of its cluster: mount the disk") || !strings.Contains(err.Error(), empty) {
			t.Fatalf("a second store in the place of c: %v", err)
		}
		if _, err := os.Stat(filepath.Join(empty, datadir.IdentityFile)); err == nil {
			t.Error("the empty directory was given an identity")
		}
		c.start("c")
		c.set("c", "/x", "2")
	})
}

// TestNewStoreSaysSo checks that a new store of one node is logged at its first
// start only.
func TestNewStoreSaysSo(t *testing.T) {
	t.Parallel()
	var logs output.Buffer
	cfg := Config{DataDir: t.TempDir(), Listen: "127.0.0.1:0", PeerListen: loopback.Addr(t), Web: "false", Logger: slog.New(slog.NewTextHandler(&logs, nil))}
	for range 2 {
		n, err := Start(cfg)
		if err != nil {
			t.Fatal(err)
		}
		n.Stop(t.Context())
	}
	if got := strings.Count(logs.String(), "created a new store of one node"); got != 1 {
		t.Errorf("the new store was logged %d times, want once:\n%s", got, logs.String())
	}
}
