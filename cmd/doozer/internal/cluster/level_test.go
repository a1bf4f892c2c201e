package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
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
			cost := func(jobs string) string {
				return `doozer: level: at level 4, the history counts as .*: none of it is dropped\n` +
					`doozer: level: at level 4, the store uses \d% of its limit of 1.0 MiB, now \d%\n` +
					`doozer: level: at level 4, directory /jobs uses ` + jobs + `\n` +
					`doozer: level: upgrade each 'doozer archive' first.*\n`
			}
			refusal := cost("112% of its limit of 16.0 KiB, now 62%") +
				`doozer: level: level 4 needs a higher limit: first set '/jobs 24KiB' in /ctl/cluster/limits\n`
			for _, step := range []clitest.Step{
				{Line: "cluster level 4 --dry-run", Stderr: refusal + `doozer: level: dry run; nothing was written\n`},
				{Line: "cluster level 4", Status: cli.StatusError, Stderr: refusal},
				{Line: "get /ctl/cluster/level", Stdout: fmt.Sprint(level)},
			} {
				step.On(t, n)
			}
			n.Write(t, store.LimitsFile, "/ 1MiB\n/jobs 24KiB\n")
			for _, step := range []clitest.Step{
				{Line: "cluster level 4", Stdout: `\d+\n`, Stderr: cost("74% of its limit of 24.0 KiB, now 41%")},
				{Line: "cluster level 4", Stderr: `doozer: level: already requested or in effect; nothing was written\n`},
			} {
				step.On(t, n)
			}
			if limits, err := n.DB.DirLimits(t.Context()); err != nil || 100*limits[1].Used/limits[1].Limit != 74 {
				t.Errorf("after the raise: %+v, %v, want 74%% in /jobs", limits, err)
			}
		})
	}
}

// The store must not become full. A directory that is full already is no obstacle.
func TestLevelRefusesToFillTheStore(t *testing.T) {
	program.OnCluster(t, doozertest.Options{Configure: func(c *boot.Config) { c.Level = 3 }}, func(t *testing.T, n *clitest.Node) {
		for i := range 50 {
			n.Write(t, fmt.Sprintf("/hosts/%d/a/b/conf", i), "")
		}
		n.Write(t, "/frozen/dir/file", "")
		n.Write(t, store.LimitsFile, "/ 100KiB\n/frozen 1KiB\n")
		inv := n.Do("", "cluster", "level", "4")
		needed := regexp.MustCompile(`first set '(/ \d+KiB)' in`).FindStringSubmatch(inv.Stderr.String())
		if inv.Status != cli.StatusError || needed == nil {
			t.Fatalf("status %d: %s", inv.Status, inv.Stderr.String())
		}
		n.Write(t, store.LimitsFile, needed[1]+"\n/frozen 1KiB\n")
		clitest.Step{Line: "cluster level 4", Stdout: `\d+\n`, Stderr: ".*"}.On(t, n)
		n.Write(t, "/new", "")
	})
}

// A raise can't be undone, so a failed call must not skip its check.
func TestLevelNeedsItsCost(t *testing.T) {
	program.OnCluster(t, doozertest.Options{Configure: func(c *boot.Config) { c.Level = 3 }}, func(t *testing.T, n *clitest.Node) {
		_ = n.DB.Close()
		if err := new(command).checkCost(t.Context(), n.DB); !errors.Is(err, client.ErrClosed) {
			t.Errorf("checkCost = %v, want %v", err, client.ErrClosed)
		}
	})
}

func TestHistoryCost(t *testing.T) {
	const want = "at level 4, the history counts as 1.0 GiB, and its limit is 256.0 MiB: " +
		"768.0 MiB (75%) is dropped, old values of the busiest and largest files first"
	if got := historyCost(client.Footprint{History: 1 << 30, HistoryLimit: 256 << 20}); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
