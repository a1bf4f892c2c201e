package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cluster"
	"github.com/doozer-store/doozer/doozertest"
)

var three = doozertest.Options{Nodes: 3}

// others returns the nodes of a cluster except one.
func others(c *doozertest.Cluster, but *doozertest.Node) []*doozertest.Node {
	return slices.DeleteFunc(c.Nodes(), func(n *doozertest.Node) bool { return n == but })
}

// TestStatus checks that status is correct for a cluster that loses a node, and for an
// unreachable cluster, including the reason for each node.
func TestStatus(t *testing.T) {
	program.OnCluster(t, three, func(t *testing.T, n *clitest.Node) {
		c := n.Cluster
		n.Addr = c.URI()
		var h cluster.HealthJSON
		inv := n.Do("", "status", "-o", "json")
		if err := json.Unmarshal(inv.Stdout.Bytes(), &h); err != nil || !h.OK || h.Reachable != 3 || h.Leader == 0 || len(h.Nodes) != 3 {
			t.Fatalf("%v: %s", err, &inv.Stdout)
		}
		for i, want := range c.Nodes() {
			if n := h.Nodes[i]; n.Name != want.Name() || n.Addr != want.Addr() || !n.Voter || n.Files == 0 || n.DBSize == 0 || n.DiskFree == 0 || n.Hash == "" || n.Version == "" {
				t.Errorf("node %d: %+v", i+1, n)
			}
		}
		dead := others(c, c.Leader())[0]
		dead.Crash()
		for range 20 {
			step{line: "status", stdout: `cluster .*, 2 of 3 reachable, leader .*` + dead.Name() + ` +- +` + dead.Addr() + ` .* no: connection refused\n.*`}.on(t, n)
		}
		step{line: "set /a x", stdout: `\d+\n`}.on(t, n)
		for _, node := range c.Nodes() {
			node.Crash()
		}
		for range 20 {
			step{line: "status", status: cli.StatusError, stdout: `(.*no: connection refused){3}.*`}.on(t, n)
		}
	})
}

// localAge returns the age that a local read of one node reports.
func localAge(t *testing.T, n *clitest.Node, at *doozertest.Node, line string) float64 {
	t.Helper()
	inv := n.Do("", clitest.Words(t, line+" -a "+at.Addr())...)
	told := regexp.MustCompile(`^local read: node (\d), rev \d+, age ([0-9.]+)s\n$`).FindStringSubmatch(inv.Stderr.String())
	if inv.Status != cli.StatusDone || told == nil || told[1] != fmt.Sprint(at.Name()[0]-'a'+1) {
		t.Fatalf("%s at %s: status %d, stderr %q", line, at.Name(), inv.Status, &inv.Stderr)
	}
	age, err := strconv.ParseFloat(told[2], 64)
	if err != nil {
		t.Fatal(err)
	}
	return age
}

// TestMinority stops two of three nodes. The third node reports the missing majority
// within the timeout, and continues to serve local reads with the age of its data.
func TestMinority(t *testing.T) {
	for name, stop := range map[string]func(*doozertest.Node){"frozen": (*doozertest.Node).Freeze, "killed": (*doozertest.Node).Crash} {
		for _, leaderStays := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, leader stays %v", name, leaderStays), func(t *testing.T) {
				program.OnCluster(t, three, func(t *testing.T, n *clitest.Node) {
					c := n.Cluster
					n.Addr = c.URI()
					n.Write(t, "/a", "here")
					third := c.Leader()
					if !leaderStays {
						third = others(c, third)[0]
					}
					for _, node := range c.Nodes() {
						node.WaitReady()
						for range 5 { // a client that chose nodes at random could pass once
							step{line: "self -a " + node.Addr(), stdout: `node: +\d\nname: +` + node.Name() + `\n.*`}.on(t, n)
							localAge(t, n, node, "get --local /a")
						}
					}
					for _, node := range others(c, third) {
						stop(node)
					}
					time.Sleep(5 * time.Second) // simulated time
					minority(t, n, third)
					c.Heal()
					for _, node := range others(c, third) {
						if name == "killed" {
							node.Restart()
						}
					}
					step{line: "set /a again"}.on(t, n)
					step{line: "get /a -a " + third.Addr(), stdout: "again"}.on(t, n)
				})
			})
		}
	}
}

// minority runs verbs while third is the only node that responds.
func minority(t *testing.T, n *clitest.Node, third *doozertest.Node) {
	t.Helper()
	who := `no majority: node \d \(` + regexp.QuoteMeta(third.Addr()) + `\) last heard from a leader [0-9.m]+s ago; `
	const reads = `see 'doozer status', or read from one node with --local \(get, stat, ls, find, log, rev, dump, backup\)`
	for _, target := range []string{third.Addr(), n.Addr} {
		for _, s := range []step{
			{line: "set /a x", stderr: `doozer: set /a: ` + who + `nothing was changed; see 'doozer status'\n`},
			{line: "get /a", stderr: `doozer: get /a: ` + who + reads + `\n`},
			{line: "nop", stderr: `doozer: nop: ` + who + reads + `\n`},
			{line: "log /a", stderr: `doozer: log /a: ` + who + reads + `\n`},
			{line: "backup " + filepath.Join(t.TempDir(), "b"), stderr: `doozer: backup: ` + who + reads + `\n`},
		} {
			s.status, s.line = cli.StatusError, s.line+" --timeout 2s -a "+target
			begun := time.Now()
			s.on(t, n)
			if d := time.Since(begun); d > 2*time.Second || d < time.Second {
				t.Errorf("%s: took %v", s.line, d)
			}
		}
	}
	last := 2.0
	for _, line := range []string{"get --local /a", "stat --local /a", "ls --local", "find --local /a", "log --local /a", "rev --local"} {
		age := localAge(t, n, third, line)
		if age < last {
			t.Errorf("%s: age %v after %v", line, age, last)
		}
		last = age
	}
	step{line: "self -a " + third.Addr(), stdout: `node: +\d\nname: +` + third.Name() + `\n.*age: +[0-9.]+s\n`}.on(t, n)
	step{line: "status", status: cli.StatusError, stdout: `.*1 of 3 reachable, NO LEADER.*`, stderr: "doozer: status: no majority of the nodes is reachable\n"}.on(t, n)
}

// TestFailover checks that the death of the leader causes only a short delay for
// running verbs and for new ones.
func TestFailover(t *testing.T) {
	program.OnCluster(t, three, func(t *testing.T, n *clitest.Node) {
		n.Addr = n.Cluster.URI()
		n.Write(t, "/f/before", "x")
		w := n.Start(t, "watch", "/f/*", "--snapshot")
		w.Matches(t, `/f/before \d+ set 1\nx\n`)
		n.Cluster.Leader().Crash()
		step{line: "set /f/after y"}.on(t, n)
		step{line: "get /f/after", stdout: "y"}.on(t, n)
		w.Matches(t, `/f/after \d+ set 1\ny\n`)
		w.End(t)
	})
}
