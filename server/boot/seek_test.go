package boot

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ctl"
)

// TestAllMove gives all nodes new addresses at once. Each node gets one of them
// with --join.
func TestAllMove(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	names := []string{"a", "b", "c"}
	for _, row := range []struct {
		name    string
		join    map[string]string // by node: the node whose address is its --join
		cluster bool              // --cluster stays the same
		keys    bool
	}{
		{name: "one command line", join: map[string]string{"a": "b", "b": "b", "c": "b"}},
		{name: "each that of another", join: map[string]string{"a": "b", "b": "c", "c": "a"}, cluster: true},
		{name: "with keys", join: map[string]string{"a": "b", "b": "a", "c": "a"}, keys: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *testCluster) {
				config := func(name string) Config {
					cfg := c.config(name)
					cfg.ElectionTimeout = time.Second
					if row.keys {
						cfg.NodeFile = filepath.Join(c.dir, keys.NodeFile(name))
					}
					return cfg
				}
				if row.keys {
					var members []keys.Member
					for part := range strings.SplitSeq(c.spec, ",") {
						name, addr, _ := strings.Cut(part, "=")
						members = append(members, keys.Member{Name: name, Host: address.Host(addr), Client: addr, Peer: addr})
					}
					if err := keys.Init(c.dir, filepath.Join(c.dir, "key"), members); err != nil {
						t.Fatal(err)
					}
				}
				for _, name := range names {
					c.startWith(name, config(name))
				}
				c.waitKnown(names)
				clients := map[string]string{}
				for _, name := range names {
					c.stop(name)
					clients[name] = c.addr()
				}
				for _, name := range names {
					cfg := config(name)
					cfg.Listen = clients[name]
					cfg.PeerListen = c.addr()
					cfg.Join = clients[row.join[name]]
					if !row.cluster && !row.keys {
						cfg.Cluster = ""
					}
					c.startWith(name, cfg)
				}
				c.waitKnown(names)
			})
		})
	}
}

// TestTwoSwapPlaces makes two nodes swap their addresses. They learn the new ones
// from the third node.
func TestTwoSwapPlaces(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	for _, row := range []struct {
		name string
		// The third node is stopped first, so that it can't become the leader. Its
		// client address changes, and the other two nodes still have the old one.
		moves bool
	}{{"the third stays", false}, {"the third moves", true}} {
		t.Run(row.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *testCluster) {
				names := []string{"a", "b", "c"}
				config := func(name string) Config {
					cfg := c.config(name)
					cfg.ElectionTimeout = time.Second
					return cfg
				}
				for _, name := range names {
					c.startWith(name, config(name))
				}
				c.waitKnown(names)
				was := map[string]string{"b": c.nodes["b"].PeerAddr(), "c": c.nodes["c"].PeerAddr()}
				if row.moves {
					c.stop("a")
					c.waitKnown(names[1:])
				}
				c.stop("b", "c")
				for name, other := range map[string]string{"b": "c", "c": "b"} {
					cfg := config(name)
					cfg.PeerListen = was[other]
					c.startWith(name, cfg)
				}
				if row.moves {
					c.startWith("a", config("a"))
				}
				c.waitKnown(names)
			})
		})
	}
}

// waitKnown waits until each node is ready and has the current addresses of all
// nodes in its state.
func (c *testCluster) waitKnown(names []string) {
	c.t.Helper()
	for _, at := range names {
		poll.Retry(c.t, at+" knows where all are", func() error {
			ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
			defer cancel()
			n := c.nodes[at]
			if err := n.server.Ready(ctx); err != nil {
				return err
			}
			for _, name := range names {
				o := c.nodes[name]
				if addr, _ := n.file(ctl.Path(o.id.ID, "peer-addr")); addr != o.PeerAddr() {
					return fmt.Errorf("%s is at %q, not at %s", name, addr, o.PeerAddr())
				}
			}
			return nil
		})
	}
}

// TestJoinWithOtherData checks that a node that already has a store keeps it, and
// warns that it did not join the cluster in --join.
func TestJoinWithOtherData(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		cfg := c.joining("d", "d", "")
		c.startWith("d", cfg)
		c.stop("d")
		cfg.Join = c.nodes["a"].Addr()
		c.startWith("d", cfg)
		poll.Until(t, "a warning", func() bool { return strings.Contains(c.logs.String(), "--join has no effect") })
	})
}

// TestNotReached checks that a node learns from its peers that they can't reach it.
func TestNotReached(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		c.stop("c")
		cfg := c.config("c")
		cfg.ElectionTimeout = time.Second
		cfg.PeerAdvertise = c.addr() // nothing listens there
		c.startWith("c", cfg)
		c.waitLog("another node can't reach this one at " + cfg.PeerAdvertise)
		poll.Retry(t, "a says so in its status", func() error {
			if why := c.nodes["a"].member.Trouble(3); !strings.Contains(why, "node c reaches a but can't be reached at "+cfg.PeerAdvertise) {
				return fmt.Errorf("%q", why)
			}
			return nil
		})
	})
}
