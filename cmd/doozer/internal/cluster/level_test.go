package cluster

import (
	"fmt"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/store"
)

// TestLevelReportsCost compares the prediction for a directory with its size after the raise.
func TestLevelReportsCost(t *testing.T) {
	for _, level := range []int{2, 3} {
		program.OnCluster(t, doozertest.Options{Configure: func(c *boot.Config) { c.Level = level }}, func(t *testing.T, n *clitest.Node) {
			n.Write(t, store.LimitsFile, "/ 1MiB\n/jobs 16KiB\n")
			for i := range 10 {
				n.Write(t, fmt.Sprintf("/jobs/%d/a/b", i), "")
			}
			cost := `doozer: level: at level 4, the history counts as .*: none of it is dropped\n` +
				`doozer: level: at level 4, the store uses \d% of its limit of 1.0 MiB, now \d%\n` +
				`doozer: level: at level 4, directory /jobs uses 112% of its limit of 16.0 KiB, now 62%: it accepts no new data.*\n` +
				`doozer: level: upgrade each 'doozer archive' first.*\n`
			for _, step := range []clitest.Step{
				{Line: "cluster level 4 --dry-run", Stderr: cost + `doozer: level: dry run; nothing was written\n`},
				{Line: "get /ctl/cluster/level", Stdout: fmt.Sprint(level)},
				{Line: "cluster level 4", Stdout: `\d+\n`, Stderr: cost},
				{Line: "cluster level 4", Stderr: `doozer: level: already requested or in effect; nothing was written\n`},
			} {
				step.On(t, n)
			}
			if limits, err := n.DB.DirLimits(t.Context()); err != nil || 100*limits[1].Used/limits[1].Limit != 112 {
				t.Errorf("after the raise: %+v, %v, want 112%% in /jobs", limits, err)
			}
		})
	}
}

func TestHistoryCost(t *testing.T) {
	const want = "at level 4, the history counts as 1.0 GiB, and its limit is 256.0 MiB: " +
		"768.0 MiB (75%) is dropped, old values of the busiest and largest files first"
	if got := historyCost(client.Footprint{History: 1 << 30, HistoryLimit: 256 << 20}); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
