package boot

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/store"
)

// TestFlagsThatDropHistory restarts one node after another with such flags, and lets a node
// that has them lead. They must take effect only when all nodes have them.
func TestFlagsThatDropHistory(t *testing.T) {
	need.Slow(t)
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

// TestReachMetric checks that a busy and a quiet directory each report their own reach.
func TestReachMetric(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		cfg := c.config("a")
		cfg.Cluster = "a=" + c.addr()
		cfg.History = 20
		n := c.startWith("a", cfg)
		c.set("a", "/app/x", "1")
		for range 40 {
			time.Sleep(time.Second)
			c.set("a", "/busy/x", "1")
		}
		families, err := n.metrics.Registry().Gather()
		if err != nil {
			t.Fatal(err)
		}
		reach := map[string]float64{}
		for _, f := range families {
			for _, m := range f.Metric {
				if f.GetName() == "doozer_undo_reach_seconds" {
					reach[m.Label[0].GetValue()] = m.Gauge.GetValue()
				}
			}
		}
		if busy := reach["/busy"]; busy < 10 || busy > 20 || reach["/"] != busy || !math.IsInf(reach["/app"], 1) {
			t.Errorf("the reaches are %v, want 10 to 20 s for / and /busy, and no end for /app", reach)
		}
	})
}
