package agent

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// awaitStuck waits until the given nodes have bid in an election, and checks that
// it has no winner, however long it lasts.
func (g *group) awaitStuck(after int64, nodes ...*node) {
	g.t.Helper()
	v := g.await("all bids are there", func(v failover.View) bool {
		return v.Epoch > after && (v.Register.State != failover.Electing || len(v.Bids) == len(nodes))
	})
	if c := failover.Elect(&v, time.Hour, time.Hour); v.Register.State != failover.Electing || c.Winner != nil {
		g.t.Fatalf("%s %s, winner %+v", v.Register.State, v.Register.Node, c.Winner)
	}
}

// TestOnlyCopyIsAway checks that no empty server becomes the master while the only
// server with data is missing, even after restart_wait_ms.
func TestOnlyCopyIsAway(t *testing.T) {
	t.Parallel()
	const keys = 20
	g := newGroupWith(t, 3, func(c *failover.Conf) { c.RestartWaitMs = 1 }, func(n *node) {
		if n.name != "n1" {
			return
		}
		n.redis.Master()
		for i := range keys {
			n.redis.Do("SET", fmt.Sprint("k", i), "1")
		}
		n.redis.Save()
		n.redis.Do("CONFIG", "SET", "rdb-key-save-delay", "1000000") // a copy takes 20 s
	})
	v := g.await("n1 is the master", func(v failover.View) bool { return v.Register.State == failover.Running })
	n1 := g.node("n1")
	n1.redis.Kill()
	n1.stop()
	g.awaitStuck(v.Epoch, g.others(n1)...)
	n1.redis.Run()
	n1.start()
	if m, _ := g.awaitMaster(v.Epoch); m != n1 || m.redis.Do("EXISTS", "k0") != "1" {
		t.Errorf("%s is the master, with %s keys", m.name, m.redis.Do("DBSIZE"))
	}
}

// TestOldFile checks that a server with an old RDB file does not become the master
// while another server that saved newer data is missing.
func TestOldFile(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, func(c *failover.Conf) { c.RestartWaitMs = 1 })
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	old := g.others(m)[0]
	old.redis.Save()
	old.redis.Kill()
	m.redis.Do("SET", "new", "1")
	at, err := strconv.ParseInt(m.redis.Info("master_repl_offset"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	m.until("its file is reported", func() bool {
		m.redis.Save()
		v := g.f.View()
		n, _ := v.Node(m.name)
		return n.Held.Offset >= at
	})
	for _, n := range g.others(old) {
		if n != m {
			n.redis.Kill()
		}
	}
	m.redis.Kill() // last, so that the other replica does not take over
	old.redis.Run()
	g.awaitStuck(v.Epoch, old)
	for _, n := range g.others(old) {
		n.redis.Run()
	}
	if m, _ := g.awaitMaster(v.Epoch); m.redis.Do("EXISTS", "new") != "1" {
		t.Errorf("%s is the master with old data", m.name)
	}
}
