package cluster

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/files"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

var program = clitest.Of(Register, files.Register)

func TestMain(m *testing.M) { clitest.Main(m) }

// TestStatus checks that status is correct for a cluster that loses a node, and for an
// unreachable cluster, including the reason for each node.
func TestStatus(t *testing.T) {
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		c := n.Cluster
		n.Addr = c.URI()
		var h healthJSON
		inv := n.Do("", "status", "-o", "json")
		if err := json.Unmarshal(inv.Stdout.Bytes(), &h); err != nil || !h.OK || h.Reachable != 3 || h.Leader == 0 || len(h.Nodes) != 3 {
			t.Fatalf("%v: %s", err, &inv.Stdout)
		}
		for i, want := range c.Nodes() {
			if n := h.Nodes[i]; n.Name != want.Name() || n.Addr != want.Addr() || !n.Voter ||
				n.Files == 0 || n.DBSize == 0 || n.DiskFree == 0 || n.Hash == "" || n.Version == "" {
				t.Errorf("node %d: %+v", i+1, n)
			}
		}
		dead := clitest.Others(c, c.Leader())[0]
		dead.Crash()
		for range 20 {
			clitest.Step{
				Line:   "status",
				Stdout: `cluster .*, 2 of 3 reachable, leader .*` + dead.Name() + ` +- +` + dead.Addr() + ` .* no: connection refused\n.*`,
			}.On(t, n)
		}
		clitest.Step{Line: "set /a x", Stdout: `\d+\n`}.On(t, n)
		for _, node := range c.Nodes() {
			node.Crash()
		}
		for range 20 {
			clitest.Step{Line: "status", Status: cli.StatusError, Stdout: `(.*no: connection refused){3}.*`}.On(t, n)
		}
	})
}

// If only one of three nodes runs, status prints the state of the cluster, but also
// exits with an error.
func TestStatusNoMajority(t *testing.T) {
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		n.LoseMajority()
		inv := n.Do("", "status")
		if want := "doozer: status: no majority of the nodes is reachable\n"; inv.Status != cli.StatusError || inv.Stderr.String() != want {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
		for _, want := range []string{"1 of 3 reachable", " 2  b     -", " 3  c     -", "connection refused"} {
			if !strings.Contains(inv.Stdout.String(), want) {
				t.Errorf("no %q in\n%s", want, &inv.Stdout)
			}
		}
	})
}

// status works even if no node responds.
func TestStatusUnreachable(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Cluster.Nodes()[0].Crash()
		if inv := n.Do("", "status"); inv.Status != cli.StatusError || !strings.Contains(inv.Stdout.String(), "0 of 1 reachable, LEADER UNKNOWN") {
			t.Errorf("status %d, stdout %q, stderr %q", inv.Status, &inv.Stdout, &inv.Stderr)
		}
	})
}

// What this machine can't reach says nothing about the cluster's majority.
func TestStatusOfHealthyClusterFromAfar(t *testing.T) {
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		c := n.Cluster
		c.CutClients(c.Nodes()[1:]...)
		clitest.Step{
			Line: "status", Status: cli.StatusError, Stdout: ".*",
			Stderr: `doozer: status: this machine reaches too few nodes, but a \(1\) reports a majority; .*`,
		}.On(t, n)
		c.CutClients()
		clitest.Step{
			Line: "status", Status: cli.StatusError, Stdout: ".*",
			Stderr: `doozer: status: no node has answered, so the state of the cluster is unknown; .*key file.*`,
		}.On(t, n)
	})
}

// Reads and probes need no disk, so only a write shows that all disks hang.
func TestHungDisksFailChecks(t *testing.T) {
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		for _, node := range n.Cluster.Nodes() {
			node.HangDisk()
		}
		clitest.Step{Line: "cluster ready --timeout 3s", Status: cli.StatusCondition}.On(t, n)
		clitest.Step{Line: "check --timeout 3s", Status: cli.StatusError}.On(t, n)
		n.Cluster.Heal()
	})
}

func TestServerVersions(t *testing.T) {
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		down := n.Cluster.Nodes()[1]
		down.Stop()
		inv := n.Do("", "version", "--server")
		if inv.Status != cli.StatusDone || !strings.Contains(inv.Stdout.String(), "node  1  a  "+n.Addr+"  v1.2.3\n") ||
			!strings.Contains(inv.Stdout.String(), "node  2  b  "+down.Addr()+"  unreachable\n") {
			t.Errorf("status %d, stdout\n%sstderr %q", inv.Status, &inv.Stdout, &inv.Stderr)
		}
		inv = n.Do("", "version", "--server", "-o", "json")
		if inv.Status != cli.StatusDone || !strings.Contains(inv.Stdout.String(), `"reachable":true,"version":"v1.2.3"`) {
			t.Errorf("status %d, stdout\n%sstderr %q", inv.Status, &inv.Stdout, &inv.Stderr)
		}
	})
}

func must(t *testing.T, c *testbed.Cluster, line string) {
	t.Helper()
	if inv := program.Do(c.URI(), "", clitest.Words(t, line)...); inv.Status != cli.StatusDone {
		t.Fatalf("%s: %d, %s", line, inv.Status, inv.Stderr.String())
	}
}

// TestRealCluster checks that a standby replaces a killed node, that a new node
// replaces a dead node with the same name, and that a removed node exits by itself.
func TestRealCluster(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 3, "--swap-after", "1s")
	must(t, c, "set /x 1")
	c.Join("d")
	program.AwaitMembers(c, ` 4 +d +standby +\S+ +\S+ +ok`)

	dead := c.Node("b")
	dead.Kill()
	program.AwaitMembers(c, ` 2 +b +standby .* 4 +d +voter`)
	must(t, c, "set /x 2")

	c.Join("b")
	program.AwaitMembers(c, `STATE\n +1 +a +voter[^\n]*\n +3 +c +voter[^\n]*\n +4 +d +voter[^\n]*\n +5 +b +standby`)
	dead.Start()
	if status := dead.ExitStatus(); status != 3 {
		t.Errorf("replaced node: status %d, want 3", status)
	}

	d := c.Node("d")
	must(t, c, "cluster remove d -m 'old disks'")
	if status := d.ExitStatus(); status != 3 {
		t.Errorf("removed node: status %d, want 3", status)
	}
	program.AwaitMembers(c, `STATE\n +1 +a +voter[^\n]*\n +3 +c +voter[^\n]*\n +5 +b +voter`)
	if inv := program.Do(c.URI(), "", "get", "/x"); inv.Stdout.String() != "2" {
		t.Errorf("/x is %q", inv.Stdout.String())
	}
}

// A node that the others reach is not called dead. If the result depends on it, it gets more
// time than a lost packet takes.
func TestStatusOfLateNode(t *testing.T) {
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		c := n.Cluster
		n.Addr = c.URI()
		c.SlowClients(doozertest.Link{Delay: 600 * time.Millisecond}, clitest.Others(c, c.Leader())[0])
		clitest.Step{Line: "status", Stdout: `cluster .*, 2 of 3 reachable, .*no answer in time, but other nodes reach it.*`}.On(t, n)
		c.SlowClients(doozertest.Link{Delay: 600 * time.Millisecond}, c.Leader())
		clitest.Step{Line: "status", Stdout: `cluster .*, 3 of 3 reachable, leader .*`}.On(t, n)
	})
}

// A standby whose disk hangs has old files, and will never be ready.
func TestMembersAtHungStandby(t *testing.T) {
	need.Slow(t)
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		c := n.Cluster
		voter := clitest.Others(c, c.Leader())[0]
		standby := c.Join("d")
		time.Sleep(15 * time.Second)
		standby.HangDisk()
		clitest.Step{Line: "cluster swap " + voter.Name() + " d"}.On(t, n)
		time.Sleep(30 * time.Second)
		n.Addr = standby.Addr()
		clitest.Step{
			Line:   "cluster",
			Stdout: `.* d +standby [^\n]*disk[^\n]*wished: it votes\n.*should no longer vote, but d stores no writes: check its disk.*`,
		}.On(t, n)

		// This machine now reaches only the standby.
		c.CutClients(c.Nodes()[:3]...)
		clitest.Step{Line: "cluster", Stdout: `.* d +standby .*`, Stderr: `.*could not read through a majority.*`}.On(t, n)
		c.Heal()
	})
}
