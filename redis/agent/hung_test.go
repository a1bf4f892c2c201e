package agent

import (
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/process"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestHungRedis checks that a Redis that hangs is killed and that the group
// continues without it.
func TestHungRedis(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, func(c *failover.Conf) { c.HangMs = 8000 })
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	m.redis.Signal(syscall.SIGSTOP)
	next, v := g.awaitMaster(v.Epoch)
	if next == m {
		t.Fatal("the master that hangs was elected")
	}
	<-m.redis.Ended()
	if h := v.History[len(v.History)-1]; h.Why != killedWhy {
		t.Errorf("%+v", h)
	}
	g.await("its agent reports that it killed Redis", func(v failover.View) bool {
		n, _ := v.Node(m.name)
		return n.Stat.Note == killedWhy
	})
	m.redis.Run()
	g.awaitReplicas(next)
}

// TestHungWithLastWrite checks that a Redis that hangs with a write that no replica has is replaced,
// but survives, so that the write is saved.
func TestHungWithLastWrite(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, func(c *failover.Conf) { c.HangMs = 4000 })
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	o.redis.Do("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
	o.redis.Do("CLIENT", "KILL", "TYPE", "master")
	m.redis.Do("SET", "last", "1")
	m.redis.Do("PING") // by now, Redis has written to its gate
	m.redis.Signal(syscall.SIGSTOP)
	g.awaitMaster(v.Epoch)
	m.redis.Signal(syscall.SIGCONT)
	g.await("the write is saved", func(v failover.View) bool { return v.History[len(v.History)-1].Lost[m.name].Commands > 0 })
}

// TestHungOnlyCopy checks that a Redis that hangs is not killed if no other server
// has its data or if killing is disabled. Its gate is closed until it responds
// again.
func TestHungOnlyCopy(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		nothing bool // the other server has no data
		why     string
	}{{"others copy", true, "no other server could take over"}, {"not to be killed", false, "--no-kill"}} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			g := newGroupWith(t, 2, func(c *failover.Conf) { c.HangMs = 2000 }, func(n *node) { n.cfg.NoKill = !tt.nothing })
			m, v := g.awaitMaster(0)
			g.awaitReady(m)
			if tt.nothing {
				o := g.others(m)[0]
				o.stop()
				o.redis.Do("REPLICAOF", "NO", "ONE")
				m.redis.Do("CONFIG", "SET", "rdb-key-save-delay", "5000000")
				o.start()
				g.await("it is copying", func(v failover.View) bool { n, _ := v.Node(o.name); return n.Stat.Link == "sync" })
			}
			m.redis.Signal(syscall.SIGSTOP)
			v2 := g.await("its agent reports that it is waiting", func(v failover.View) bool {
				n, _ := v.Node(m.name)
				return strings.Contains(n.Stat.Note, tt.why)
			})
			m.redis.Signal(syscall.SIGCONT)
			if v2.Epoch != v.Epoch {
				t.Errorf("%+v", v2.Register)
			}
			m.until("it accepts writes", func() bool { _, err := m.redis.Try("SET", "a", "1"); return err == nil })
		})
	}
}

// TestHungLoneMaster checks that a single server continues by itself if it is restarted after a
// hang. Meanwhile, the floor has passed what Redis last reported.
func TestHungLoneMaster(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, func(c *failover.Conf) { c.MaxLagS = 3 }, "appendonly yes")
	m, v := g.awaitRecords(0)
	m.redis.Do("SET", "a", strings.Repeat("x", 1000))
	m.redis.Signal(syscall.SIGSTOP)
	g.await("the floor includes the last write", func(v failover.View) bool { return v.Nodes[0].Floor.Offset > 1000 })
	m.redis.Kill()
	m.redis.Run()
	g.awaitMaster(v.Epoch)
}

// TestHungOutOfReach checks that a master is replaced although its agent doesn't know its
// process, and that any write that it then acknowledges is saved.
func TestHungOutOfReach(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	c, err := replica.Open(t.Context(), replica.Target{Addr: m.redis.Addr})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Do(t.Context(), "PING"); err != nil {
		t.Fatal(err)
	}
	m.redis.Signal(syscall.SIGSTOP)
	m.agent.probe.change(func(s *probeState) { s.proc = process.Process{} })
	if err := c.Send("SET", "late", "1"); err != nil {
		t.Fatal(err)
	}
	setHang := func(ms int64) {
		if _, err := failover.SetConf(t.Context(), m.st, "g", func(c *failover.Conf) error { c.HangMs = ms; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	setHang(1000)
	g.await("an election", func(now failover.View) bool { return now.Epoch > v.Epoch })
	setHang(g.conf.HangMs)
	next, _ := g.awaitMaster(v.Epoch)

	m.redis.Signal(syscall.SIGCONT)
	_, rejected := c.Reply()
	g.awaitReplicas(next)
	for _, file := range m.savedFiles() {
		next.replay(file)
	}
	if rejected == nil && next.redis.Do("EXISTS", "late") != "1" {
		t.Errorf("the acknowledged write is not in %q", m.savedFiles())
	}
}
