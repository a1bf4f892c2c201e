package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
)

const mayStop = `you may stop any one of a, b, c\n`

// Each fault begins at the instant before the command, when no node has noticed it.
func TestReadyNoticesNewFaults(t *testing.T) {
	need.Slow(t)
	type node = *doozertest.Node
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		c := n.Cluster
		n.Addr = c.URI()
		for _, fault := range []struct {
			inject func(x, y node)
			reason string
		}{
			{func(x, _ node) { x.Stop() }, "does not answer"},
			{func(x, _ node) { x.Freeze() }, "does not answer"},
			{func(x, _ node) { x.Isolate() }, "is not ready"},
			{func(x, _ node) { x.HangDisk() }, "(is not ready|has not stored)"},
			{func(x, y node) { c.Cut(x, y) }, "has no direct link"},
		} {
			followers := clitest.Others(c, c.Leader())
			x := followers[0]
			fault.inject(x, followers[1])
			clitest.Step{
				Line: "cluster ready", Status: cli.StatusCondition,
				Stderr: `doozer: ready: don't stop a node yet: .*` + x.Name() + ` \(\d\) ` + fault.reason + `.*\n`,
			}.On(t, n)
			c.Heal()
			x.Restart()
			clitest.Step{Line: "cluster ready --wait 5m", Stdout: mayStop, Stderr: `(doozer: ready: waiting: .*\n)*`}.On(t, n)
		}
	})
}

func TestReadyOfOneNode(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		clitest.Step{
			Line: "cluster ready --wait 3s -o json", Status: cli.StatusCondition,
			Stdout: `\{"ready":false,"reason":"writes need every voter: a"\}\n`,
			Stderr: `[^\n]*waiting: writes need[^\n]*\n([^\n]*accept that pause[^\n]*\n){2}[^\n]*don't stop[^\n]*\n`,
		}.On(t, n)
		clitest.Step{Line: "cluster ready --wait -1s", Status: cli.StatusUsage}.On(t, n)
		n.Cluster.Nodes()[0].Crash()
		clitest.Step{Line: "cluster ready", Status: cli.StatusCondition, Stderr: `.*is unknown.*refused.*DOOZER_URI.*`}.On(t, n)
	})
}

// A script may start further nodes just before the command.
func TestReadyWaitsForNodesThatJoin(t *testing.T) {
	need.Slow(t)
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		var joins sync.WaitGroup
		defer joins.Wait()
		joins.Go(func() {
			time.Sleep(20 * time.Second) // simulated
			n.Cluster.Join("b")
			n.Cluster.Join("c")
		})
		clitest.Step{Line: "cluster ready --wait 5m", Stdout: mayStop, Stderr: ".*"}.On(t, n)
	})
}

func TestReadyPrintsWarnings(t *testing.T) {
	options := clitest.ThreeNodes
	options.Configure = func(c *boot.Config) { c.Volatile = []string{"/ctl"} }
	program.OnCluster(t, options, func(t *testing.T, n *clitest.Node) {
		const warning = `. \(\d\) warns: --volatile /ctl has no effect`
		clitest.Step{Line: "cluster ready --wait 1m", Stdout: mayStop, Stderr: `.*(doozer: ready: ` + warning + `[^\n]*\n){3}`}.On(t, n)
		clitest.Step{Line: "cluster ready -o json", Stdout: `\{"ready":true,.*"warnings":\["` + warning + `.*`, Stderr: ".*"}.On(t, n)
	})
}

// A follower of a busy cluster is always behind. The times are simulated.
func TestReadyUnderLoad(t *testing.T) {
	need.Slow(t)
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		c := n.Cluster
		clitest.Step{Line: "cluster ready --wait 1m", Stdout: mayStop, Stderr: ".*"}.On(t, n)
		clitest.Others(c, c.Leader())[0].SlowDisk(30 * time.Millisecond)
		var writers sync.WaitGroup
		defer writers.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		db := c.Client()
		for range need.Size(2, 20) { // 50 writes a second each
			writers.Go(func() {
				for sleep.For(ctx, 20*time.Millisecond) == nil {
					db.Set(ctx, "/busy", nil)
				}
			})
		}
		began := time.Now()
		clitest.Step{Line: "cluster ready", Stdout: mayStop}.On(t, n)
		if took := time.Since(began); took > 2600*time.Millisecond {
			t.Errorf("the answer took %v, want no more than in a quiet cluster", took)
		}
	})
}

// The new voter may never have been asked, so a check during a swap proves nothing.
func TestReadyDuringSwap(t *testing.T) {
	need.Slow(t)
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		c := n.Cluster
		out := clitest.Others(c, c.Leader())[0]
		c.Join("d")
		time.Sleep(15 * time.Second) // simulated time, in which d proves that it keeps up
		db := c.Client()
		time.AfterFunc(time.Second, func() { db.WishMembers(t.Context(), client.MembersWish{Out: out.Name(), In: "d"}) })
		clitest.Step{Line: "cluster ready", Status: cli.StatusCondition, Stderr: `.*voters have just changed\n`}.On(t, n)
	})
}
