package agent

import (
	"errors"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/redistest"
)

// add starts another server with its agent, which joins the group.
func (g *group) add(name string) *node {
	g.t.Helper()
	n := &node{g: g, name: name, redis: redistest.Start(g.t, redistest.Fence), st: g.store.Client()}
	n.cfg = Config{Store: n.st, Group: "g", Name: name, Redis: n.redis.Addr, Dir: g.t.TempDir()}
	g.nodes = append(g.nodes, n)
	n.start()
	g.t.Cleanup(func() { n.stop() })
	return n
}

// remove removes a node from the group, using an up-to-date view.
func (g *group) remove(n *node) error {
	g.t.Helper()
	rev, err := n.st.Rev(g.t.Context())
	if err != nil {
		g.t.Fatal(err)
	}
	f, err := failover.Follow(g.t.Context(), g.store.Client(), "g")
	if err != nil {
		g.t.Fatal(err)
	}
	defer f.Close()
	if v := f.View(); v.Rev < rev {
		g.t.Fatalf("the view is of rev %d, not %d", v.Rev, rev)
	}
	return failover.Remove(g.t.Context(), g.store.Client(), f.View(), n.name)
}

// TestAddRemoveReplace adds a server to a running group, removes it after it is
// lost, and adds a replacement. The master must accept writes throughout, even
// without a replica. A node that is still needed can't be removed.
func TestAddRemoveReplace(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil)
	m, v := g.awaitMaster(0)
	m.redis.Do("SET", "a", "1")

	b := g.add("n2")
	g.spread(m, "b")
	m.until("the gate has a connection for each node", func() bool {
		return strings.Contains(m.redis.Do("CONFIG", "GET", "min-replicas-to-write"), "2") && m.redis.Info("connected_slaves") == "3"
	})
	for _, n := range []*node{m, b} {
		if err := g.remove(n); !errors.Is(err, failover.ErrRefused) {
			t.Errorf("%s was removed although it is needed or alive: %v", n.name, err)
		}
	}

	b.redis.Kill()
	m.until("only the gate is connected", func() bool { return m.redis.Info("connected_slaves") == "2" })
	m.until("it accepts writes without a replica", func() bool { _, err := m.redis.Try("SET", "c", "1"); return err == nil })
	b.stop()
	if err := g.remove(b); err != nil {
		t.Fatal(err)
	}
	v2 := g.await("the node is removed", func(v failover.View) bool { return len(v.Nodes) == 1 })
	if v2.Epoch != v.Epoch {
		t.Errorf("the master was changed: %+v", v2.Register)
	}
	if err := g.remove(m); !errors.Is(err, failover.ErrRefused) {
		t.Errorf("the only node was removed: %v", err)
	}

	g.nodes = []*node{m}
	c := g.add("n3")
	g.awaitReady(m)
	if c.redis.Do("GET", "a") != "1" {
		t.Error("the replacement has no copy")
	}
	m.redis.Kill()
	if next, _ := g.awaitMaster(v.Epoch); next != c {
		t.Errorf("%s is the master, not the replacement", next.name)
	}
}
