package cluster_test

import (
	"context"
	"fmt"
	"io"
	"math/rand"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/boot"
)

// rerouteLimit is the time after a cut within which every node of a connected majority
// must have served a write.
const rerouteLimit = 5 * time.Second

// graph lists the links that work. "0-1" is a link between two nodes, and with "0>1" only
// the first can open connections. The leader is 0.
type graph string

func (g graph) has(from, to int) bool {
	for _, format := range []string{"%d-%d", "%[2]d-%[1]d", "%d>%d"} {
		if strings.Contains(string(g), fmt.Sprintf(format, from, to)) {
			return true
		}
	}
	return false
}

// reachable returns the nodes, out of n, to which there is a path from a node.
func (g graph) reachable(from, n int) []int {
	found := []int{from}
	for i := 0; i < len(found); i++ {
		for to := range n {
			if g.has(found[i], to) && !slices.Contains(found, to) {
				found = append(found, to)
			}
		}
	}
	return found
}

// inMajority reports whether a node has paths to and from a majority of n nodes.
func (g graph) inMajority(node, n int) bool {
	count := 0
	for _, other := range g.reachable(node, n) {
		if slices.Contains(g.reachable(other, n), node) {
			count++
		}
	}
	return count > n/2
}

// apply cuts all links that are not in g, and heals the others.
func (g graph) apply(c *doozertest.Cluster, nodes []*doozertest.Node) {
	c.Heal()
	for i, from := range nodes {
		for j, to := range nodes {
			if i != j && !g.has(i, j) {
				c.CutOneWay(from, to)
			}
		}
	}
}

func randomGraph(r *rand.Rand, n int) graph {
	var links []string
	for i := range n {
		for j := range i {
			switch r.Intn(10) {
			case 0, 1, 2, 3:
				links = append(links, fmt.Sprintf("%d-%d", j, i))
			case 4:
				links = append(links, fmt.Sprintf("%d>%d", j, i))
			case 5:
				links = append(links, fmt.Sprintf("%d>%d", i, j))
			}
		}
	}
	return graph(strings.Join(links, " "))
}

func leaderFirst(c *doozertest.Cluster) []*doozertest.Node {
	leader := c.Leader()
	return append([]*doozertest.Node{leader}, others(c, leader)...)
}

// checkGraph applies g, and writes at all nodes at once. Exactly the nodes of a connected
// majority must succeed in time.
func checkGraph(t *testing.T, c *doozertest.Cluster, nodes []*doozertest.Node, g graph) {
	t.Helper()
	g.apply(c, nodes)
	began := time.Now()
	took := make([]time.Duration, len(nodes))
	var writers sync.WaitGroup
	for i, n := range nodes {
		cl := pinned(c, n)
		writers.Go(func() {
			defer cl.Close()
			_, err := cl.Set(within(t, rerouteLimit), "/"+n.Name(), nil)
			if want := g.inMajority(i, len(nodes)); want != (err == nil) {
				t.Errorf("graph %q: Set at node %d (%s) = %v, want success: %v", g, i, n.Name(), err, want)
			}
			if err == nil {
				took[i] = time.Since(began)
			}
		})
	}
	writers.Wait()
	t.Logf("graph %q: served after %v", g, slices.Max(took))
}

// brokenLinks returns the links that the metrics of the nodes report as broken.
func brokenLinks(t *testing.T, c *doozertest.Cluster) []string {
	t.Helper()
	web := c.HTTPClient()
	defer web.CloseIdleConnections()
	var broken []string
	for _, n := range c.Nodes() {
		resp, err := web.Get(n.URL() + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		for _, peer := range others(c, n) {
			if !strings.Contains(string(text), fmt.Sprintf("doozer_link_broken{peer=%q} 0", peer.Name())) {
				broken = append(broken, n.Name()+">"+peer.Name())
			}
		}
	}
	return broken
}

// healLinks heals all links, and checks that the nodes use them after the shortest hold-down.
func healLinks(t *testing.T, c *doozertest.Cluster) {
	t.Helper()
	c.Heal()
	synctest.Sleep(3 * time.Second)
	if broken := brokenLinks(t, c); len(broken) > 0 {
		t.Fatalf("broken links 3s after healing: %v, want none", broken)
	}
}

// resetLinks is like healLinks for links that have broken repeatedly. It restarts the nodes,
// which would otherwise avoid such links for minutes.
func resetLinks(t *testing.T, c *doozertest.Cluster) {
	t.Helper()
	c.Heal()
	for _, n := range c.Nodes() {
		n.Crash()
	}
	for _, n := range c.Nodes() {
		n.Restart()
	}
	healLinks(t, c)
}

// TestGraphsOfThree tries all combinations of one-way cuts that leave a majority.
func TestGraphsOfThree(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		links := []graph{"0>1 ", "1>0 ", "0>2 ", "2>0 ", "1>2 ", "2>1 "}
		for set := range 1 << len(links) {
			var g graph
			for i, link := range links {
				if set>>i&1 == 1 {
					g += link
				}
			}
			if !g.inMajority(0, 3) && !g.inMajority(1, 3) {
				continue
			}
			resetLinks(t, c)
			checkGraph(t, c, leaderFirst(c), g)
		}
	})
}

const (
	chainOfFive graph = "0-1 1-2 2-3 3-4"
	starOfFive  graph = "1-0 1-2 1-3 1-4"
)

func TestGraphsOfFive(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	r := testbed.Rand(t)
	graphs := []graph{chainOfFive, "1-2 2-0 0-3 3-4", "1-2 2-3 3-4", starOfFive, "0>1 1>2 2>3 3>4 4>0"}
	for range need.Size(1, 10) {
		graphs = append(graphs, randomGraph(r, 5))
	}
	doozertest.Run(t, doozertest.Options{Nodes: 5}, func(t *testing.T, c *doozertest.Cluster) {
		for _, g := range graphs {
			resetLinks(t, c)
			checkGraph(t, c, leaderFirst(c), g)
		}
	})
}

// A hub that lacks an entry gets no votes, and without tunnels no other node has a majority.
func TestStarWithHubBehind(t *testing.T) {
	t.Parallel()
	doozertest.Run(t, doozertest.Options{Nodes: 5}, func(t *testing.T, c *doozertest.Cluster) {
		nodes := leaderFirst(c)
		nodes[1].Crash()
		mustSet(t, c.Client(), "/missed", "by the hub")
		starOfFive.apply(c, nodes)
		time.Sleep(10 * time.Second) // simulated time, in which all connections are given up
		nodes[1].Restart()
		checkGraph(t, c, nodes, starOfFive)
	})
}

// With keys, a node accepts only the certificate of the peer itself. So this test passes
// only if TLS is end to end.
func TestChainWithKeys(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	doozertest.Run(t, doozertest.Options{Nodes: 5, Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		checkGraph(t, c, leaderFirst(c), chainOfFive)
	})
}

func TestBrokenLinkIsNamed(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		warnings := func() string {
			all, err := cl.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			text := ""
			for _, s := range all {
				text += s.Warning
			}
			return text
		}
		c.CutOneWay(c.Nodes()[1], c.Nodes()[2])
		poll.Until(t, "a warning", func() bool { return warnings() != "" })
		for _, want := range []string{"the link from b to c at ", "is broken (relayed by a)"} {
			if got := warnings(); !strings.Contains(got, want) {
				t.Errorf("warnings = %q, want %q in them", got, want)
			}
		}
		if got, want := brokenLinks(t, c), []string{"b>c"}; !slices.Equal(got, want) {
			t.Errorf("broken links = %v, want %v", got, want)
		}
		all, err := cl.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range all {
			for _, m := range s.Members {
				if want := s.Name == "b" && m.Name == "c"; m.Relayed != want {
					t.Errorf("from %s to %s: relayed = %v, want %v", s.Name, m.Name, m.Relayed, want)
				}
			}
		}
		healLinks(t, c)
		if got := warnings(); got != "" {
			t.Errorf("warnings after healing = %q, want none", got)
		}
	})
}

// The graph changes at random times, often before the nodes have found their routes.
func TestChangingGraphs(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	r := testbed.Rand(t)
	var ops []check.Op
	needSnapshots := func(cfg *boot.Config) { cfg.CheckpointBytes = 4 << 10 }
	doozertest.Run(t, doozertest.Options{Nodes: 5, Configure: needSnapshots}, func(t *testing.T, c *doozertest.Cluster) {
		h := check.NewHistory()
		ctx, stop := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		for i, n := range c.Nodes() {
			cl := pinned(c, n)
			callers.Go(func() {
				for k := 0; sleep.For(ctx, 200*time.Millisecond) == nil; k++ {
					id := fmt.Sprint(i, "-", k)
					testbed.Call(h, cl, time.Minute, check.Op{Client: i, Kind: check.Write, Path: "/x", Value: id, ID: id})
					testbed.Call(h, cl, time.Second, check.Op{Client: i, Kind: check.Read, Path: "/x"})
				}
			})
		}
		for range 12 {
			randomGraph(r, 5).apply(c, c.Nodes())
			time.Sleep(time.Duration(r.Int63n(int64(rerouteLimit)))) // simulated time
		}
		checkGraph(t, c, c.Nodes(), chainOfFive)
		stop()
		callers.Wait()
		ops = h.Ops()
	})
	t.Logf("%d calls", len(ops))
	if err := check.Linearizable(ops, time.Minute); err != nil {
		t.Error(err)
	}
}
