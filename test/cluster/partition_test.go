package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// term returns the highest term of the nodes.
func term(t *testing.T, cl *client.Client) (highest uint64) {
	t.Helper()
	all, err := cl.Status(within(t, testbed.RecoverLimit))
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		highest = max(highest, s.Term)
	}
	return highest
}

// TestPartition cuts links of the leader in every way that leaves a majority connected.
// The majority must continue, and its term must stop rising: a cluster that keeps
// electing leaders could look healthy. No node may serve stale data, in particular not
// the old leader. The drill "partition" checks linearizability under concurrent load.
func TestPartition(t *testing.T) {
	// Each pair is a cut from one node to another. The leader is 0.
	for name, cuts := range map[string]string{
		"leader cut off":            "01 10 02 20",
		"leader can't be heard":     "01 02",
		"leader can't hear":         "10 20",
		"leader and follower apart": "01 10",
		"follower can't hear":       "01",
		"follower can't be heard":   "10",
		"followers apart":           "12 21",
	} {
		t.Run(name, func(t *testing.T) {
			if name != "leader and follower apart" {
				need.Slow(t)
			}
			doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
				leader := c.Leader()
				nodes := append([]*doozertest.Node{leader}, others(c, leader)...)
				all := c.Client()
				var at []*client.Client
				for _, n := range nodes {
					at = append(at, pinned(c, n))
				}
				mustSet(t, all, "/x", "before")
				for cut := range strings.FieldsSeq(cuts) {
					c.CutOneWay(nodes[cut[0]-'0'], nodes[cut[1]-'0'])
				}
				work := func() {
					for i := range 10 {
						value := fmt.Sprint(time.Now(), i)
						mustSet(t, all, "/x", value)
						for _, cl := range at {
							if f, err := cl.Get(within(t, 100*time.Millisecond), "/x"); err == nil && string(f.Value) != value {
								t.Fatalf("a node has served %q after the write of %q", f.Value, value)
							}
						}
						time.Sleep(500 * time.Millisecond) // simulated time
					}
				}
				work()
				before := term(t, all)
				work()
				if after := term(t, all); after != before {
					t.Errorf("the term has risen from %d to %d", before, after)
				}
				if name == "leader cut off" {
					mustSet(t, at[1], "/y", "1")
					mustGet(t, at[2], "/y", "1")
				}
				c.Heal()
				for _, cl := range at {
					mustSet(t, cl, "/x", "after")
					mustGet(t, cl, "/x", "after")
				}
			})
		})
	}
}

// TestSlowLinks sets a random delay for every link. The cluster must work and keep
// its leader.
func TestSlowLinks(t *testing.T) {
	t.Parallel()
	r := testbed.Rand(t)
	c := start(t, testbed.Options{Proxy: true})
	cl := c.Client()
	load := startLoad(loadOptions{writers: 4, clients: clients(c, 2)})
	for _, l := range c.Links() {
		l.Delay(proxy.Both, time.Duration(r.Intn(20))*time.Millisecond)
	}
	load.await(t, 40)
	before := term(t, cl)
	load.await(t, 40)
	if after := term(t, cl); after != before {
		t.Errorf("delays of up to 20 ms changed the leader: term %d, then %d", before, after)
	}
	verify(c, cl, loadDir, load.stop())
}
