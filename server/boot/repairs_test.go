package boot

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// repairsMetric returns the value of doozer_disk_repairs_total.
func (n *Node) repairsMetric() int {
	families, _ := n.metrics.Registry().Gather()
	for _, f := range families {
		if f.GetName() == "doozer_disk_repairs_total" {
			return int(f.GetMetric()[0].GetCounter().GetValue())
		}
	}
	return -1
}

func TestReportRepair(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		check := func(when string, count int, warning string) {
			t.Helper()
			n := c.nodes["a"]
			if got := n.repairsMetric(); got != count {
				t.Errorf("%s: the metric is %d, want %d", when, got, count)
			}
			if got := n.warnings(); !strings.Contains(got, warning) || warning == "" && strings.Contains(got, "repair") {
				t.Errorf("%s: the warnings are %q, want %q", when, got, warning)
			}
		}
		c.start("a")
		check("at first", 0, "")
		c.nodes["a"].reportRepair("a bit")
		check("after a repair", 1, "repair 1: a bit")
		if !strings.Contains(c.logs.String(), `repair="a bit"`) {
			t.Error("the log lacks the repair")
		}

		c.stop("a")
		c.start("a")
		check("after a restart", 1, "repair 1: a bit")
		c.nodes["a"].reportRepair("a block")
		check("after another repair", 2, "repair 2: a block")

		c.stop("a")
		time.Sleep(repairWarningTime)
		c.start("a")
		check("days later", 2, "")

		c.stop("a")
		if err := os.WriteFile(filepath.Join(c.dir, "a", repairsFile), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		c.start("a")
		check("with a damaged record", 0, "")
	})
}
