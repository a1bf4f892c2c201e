package agent

import (
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
)

// TestShutdownOfMaster checks that a master that is shut down hands over first, so
// that no write is lost, and that it then saves its data and exits. Its agent must
// not wait for the shutdown-timeout, which is longer than the test may take.
func TestShutdownOfMaster(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil, savePoint, "shutdown-timeout 3600")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	load := startLoad(g)
	load.wait(50)
	m.redis.Signal(syscall.SIGTERM)
	next, v2 := g.awaitMaster(v.Epoch)
	load.wait(50)
	written := load.end()
	<-m.redis.Ended()
	if next == m || v2.Register.Why != "Redis is shutting down" {
		t.Errorf("%+v", v2.Register)
	}
	for _, id := range written {
		if next.redis.Do("EXISTS", id) != "1" {
			t.Errorf("%s was accepted but is lost", id)
		}
	}
	m.redis.Run()
	g.awaitReplicas(next)
	if full := next.redis.Info("sync_full"); full != "0" {
		t.Errorf("%s full copies were needed", full)
	}
}

// TestShutdownWithoutSuccessor checks that a master exits at once if no other node
// can take over, or if the group is paused.
func TestShutdownWithoutSuccessor(t *testing.T) {
	t.Parallel()
	for _, paused := range []bool{false, true} {
		g := newGroup(t, 1, nil, savePoint, "shutdown-timeout 3600")
		m, v := g.awaitMaster(0)
		if paused {
			g.change(func(c *failover.Conf) { c.Paused = true })
		}
		m.redis.Signal(syscall.SIGTERM)
		<-m.redis.Ended()
		m.redis.Run()
		if paused {
			g.await("it waits for the operator", func(v failover.View) bool {
				return strings.Contains(v.Nodes[0].Stat.Note, "paused: Redis was restarted")
			})
			g.change(func(c *failover.Conf) { c.Paused = false })
		}
		g.awaitMaster(v.Epoch)
	}
}

// change changes the settings of the group and waits until the agents know them.
func (g *group) change(fn func(c *failover.Conf)) {
	g.t.Helper()
	c, err := failover.SetConf(g.t.Context(), g.store.Client(), "g", func(c *failover.Conf) error { fn(c); return nil })
	if err != nil {
		g.t.Fatal(err)
	}
	for _, n := range g.nodes {
		n.until("its agent has the new settings", func() bool { return n.agent.View().Conf == c })
	}
}
