package agent

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
)

// TestUnreplicatedWritesWait checks that a master makes writes wait while it has lost its replica
// and the store, and that they succeed afterwards.
func TestUnreplicatedWritesWait(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil)
	m, _ := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	m.until("it has an heir", func() bool {
		v := m.agent.f.View()
		n, _ := v.Node(o.name)
		return n.Stat.Link == "up" && n.Stat.ReplID == v.Register.ReplID
	})
	o.redis.Signal(syscall.SIGSTOP)
	m.st.Cut()
	m.until("its note shows the wait", func() bool { return m.agent.stats.get().Note == pauseNote })
	replied := make(chan error, 1)
	go func() {
		_, err := m.redis.Try("SET", "job", "1")
		replied <- err
	}()
	// One client is the grace.
	m.until("the write waits", func() bool { return m.redis.Info("blocked_clients") == "2" })
	if got := m.redis.Do("EXISTS", "job"); got != "0" {
		t.Errorf("EXISTS job = %s during the wait", got)
	}
	m.st.Heal()
	o.redis.Signal(syscall.SIGCONT)
	if err := <-replied; err != nil {
		t.Errorf("the write that has waited: %v", err)
	}
	m.until("its note is gone", func() bool { return m.agent.stats.get().Note == "" })
}

func TestStoreProbe(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		e := &env{cfg: Config{Store: c}, paths: failover.Paths("g")}
		t.Cleanup(e.wg.Wait)
		st.Set(e.paths.Register(), "{}")
		p := storeProbe{env: e}
		// silentFor returns for how much of the next ten seconds the store counts as silent.
		silentFor := func() (d time.Duration) {
			for range 10 * time.Second / pauseCheckEvery {
				if p.silent(t.Context()) {
					d += pauseCheckEvery
				}
				time.Sleep(pauseCheckEvery)
			}
			return d
		}
		if d := silentFor(); d != 0 {
			t.Errorf("a working store is silent for %v", d)
		}
		c.Delay(1100 * time.Millisecond)
		if d := silentFor(); d == 0 || d > time.Second {
			t.Errorf("a slow store is silent for %v, want only the first wait", d)
		}
		c.Delay(0)
		c.Cut()
		defer c.Heal()
		if d := silentFor(); d < 7*time.Second {
			t.Errorf("a lost store that has been slow is silent for %v", d)
		}
		p.reset()
		if d := silentFor(); d != 10*time.Second-storeSilence {
			t.Errorf("a lost store is silent for %v", d)
		}
		c.Heal()
		silentFor()
		c.Cut()
		if d := silentFor(); d < 10*time.Second-storeSilenceMax {
			t.Errorf("a store that is lost again is silent for %v", d)
		}
	})
}

// The master a has the replicas b and c, which it may see as y and z. x is outside the group.
func TestOnlyReplicasOfTheGroupCount(t *testing.T) {
	for _, tt := range []struct {
		name string
		// The master has listed the replicas in before, and now lists those in recent and silent.
		before, recent, silent string
		change                 func(c *failover.NodeView)
		want                   bool
	}{
		{name: "a server of the group", recent: "b:1", silent: "c:1 x:1", want: true},
		{name: "x with another port", recent: "x:2", silent: "b:1 c:1"},
		{name: "x with the same port", recent: "x:1", silent: "b:1 c:1"},
		{name: "x, and the group has disconnected", before: "b:1 c:1 x:1", recent: "x:1"},
		{name: "x, and c has no link", recent: "x:1", silent: "b:1", change: func(c *failover.NodeView) { c.Stat.Link = "down" }},
		{name: "x, and c is gone", recent: "x:1", silent: "b:1", change: func(c *failover.NodeView) { c.Alive = false }},
		{name: "c before it reports its link", recent: "c:1", change: func(c *failover.NodeView) { c.Stat.Link = "down" }, want: true},
		{name: "other hosts", recent: "y:1", silent: "z:1", want: true},
		{name: "other hosts, and x", recent: "x:1 y:1", silent: "z:1", want: true},
		{name: "other hosts, and only x", recent: "x:1", silent: "y:1 z:1"},
		{name: "other hosts, and x twice", recent: "x:1 x:1", silent: "y:1 z:1"},
		{name: "b beside c under another host", recent: "b:1", silent: "x:1 z:1", want: true},
	} {
		v := &failover.View{Register: failover.Register{Node: "a"}}
		for _, name := range []string{"a", "b", "c"} {
			v.Nodes = append(v.Nodes, failover.NodeView{Name: name, Addr: name + ":1", Alive: true, Stat: failover.Stat{Link: "up"}})
		}
		if tt.change != nil {
			tt.change(&v.Nodes[2])
		}
		var p replicaProbe
		p.anyRecent(v, replicaList{addrs: strings.Fields(tt.before)})
		now := replicaList{addrs: strings.Fields(tt.recent + " " + tt.silent), recent: strings.Fields(tt.recent)}
		if got := p.anyRecent(v, now); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
