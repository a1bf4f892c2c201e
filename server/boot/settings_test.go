package boot

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/livestate"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/internal/membership"
	"github.com/doozer-store/doozer/store"
)

// TestFlagsThatDropHistory restarts one node after another with such flags, and lets a node
// that has them lead. They must take effect only when all nodes have them.
func TestFlagsThatDropHistory(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		for _, name := range []string{"a", "b", "c"} {
			c.stop(name)
			cfg := c.config(name)
			cfg.History = 50
			cfg.Volatile = []string{"/app/**"}
			c.startWith(name, cfg)
			c.ready()
			leader := c.nodes["a"]
			poll.Until(t, "a leads", func() bool {
				for _, other := range []string{"b", "c"} {
					_ = c.nodes[other].consensus.TransferLeadership(t.Context())
				}
				return leader.consensus.Role() == "leader"
			})
			time.Sleep(time.Minute)

			want := "100000 " + livestate.SessionGlob() + " true"
			if name == "c" {
				want = "50 /app/** false"
			}
			var now store.Config
			leader.machine.View(func(st *store.Store) { now = st.Config() })
			warns := strings.Contains(leader.warnings(), "a has --history 50 but c has --history 100000")
			if got := fmt.Sprintf("%d %s %t", now.History, now.Volatile, warns); got != want {
				t.Errorf("after %s: history, volatile files and warning are %s, want %s", name, got, want)
			}
		}
	})
}

// TestLevelRaisedWhileRunning checks that a node stops when it applies a level that it does
// not support.
func TestLevelRaisedWhileRunning(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		level := fmt.Append(nil, membership.NewestLevel+1)
		cmd := store.Command{Kind: store.System, Ops: []store.Op{{Path: "/ctl/cluster/level", Value: level}}}
		c.nodes["a"].consensus.Propose(&consensus.Proposal{Data: cmd.Append(nil), Deadline: time.Now().Add(patience), Done: func(any, error) {}})
		if err := c.exit("b"); !strings.Contains(err.Error(), "use a newer one") {
			t.Errorf("b stopped with %q, want the advice to use a newer doozerd", err)
		}
	})
}
