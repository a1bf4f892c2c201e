package agent

import (
	"context"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestOffsetsDue checks when a node publishes its offset and its lag.
func TestOffsetsDue(t *testing.T) {
	t.Parallel()
	const last, soon, later = 1000, 2000, 60_000
	for _, tt := range []struct {
		name, self string
		state      failover.State
		s          failover.Stat
		want       bool
	}{
		{"the master has new writes", "m", failover.Running, failover.Stat{Role: "master", Offset: 9, At: later}, true},
		{"the master has new writes, but published recently", "m", failover.Running, failover.Stat{Role: "master", Offset: 9, At: soon}, false},
		{"the master has no new writes", "m", failover.Running, failover.Stat{Role: "master", At: later}, false},
		{"there is no master", "m", failover.Electing, failover.Stat{Role: "master", Offset: 9, At: later}, false},
		{"a replica follows the master", "r", failover.Running, failover.Stat{Role: "replica", Link: "up", At: soon}, true},
		{"a replica has published since", "done", failover.Running, failover.Stat{Role: "replica", Link: "up", At: later}, false},
		{"a replica without a link", "done", failover.Running, failover.Stat{Role: "replica", Link: "down", At: later}, true},
		{"a Redis that is down", "r", failover.Running, failover.Stat{Role: "down", At: later}, false},
	} {
		o := offsetSchedule{node: tt.self}
		if tt.self == "done" {
			o.masterRev = 5
		}
		v := &failover.View{
			Register: failover.Register{State: tt.state, Node: "m"},
			Nodes:    []failover.NodeView{{Name: "m", Stat: failover.Stat{Rev: 5}}},
		}
		if got := o.due(v, &tt.s, &failover.Stat{At: last}); got != tt.want {
			t.Errorf("%s: %v", tt.name, got)
		}
	}
}

// TestPublishedLag checks that the published offsets follow the writes, that the lag
// of a replica without data grows although Redis reports that its link is up, and
// that the reason is published when the link is down.
func TestPublishedLag(t *testing.T) {
	t.Parallel()
	links := make(map[string]*proxy.Link)
	g := newGroupWith(t, 2, nil, func(n *node) {
		link, err := proxy.New(n.redis.Addr, proxy.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(link.Close)
		links[n.name] = link
		n.cfg.Announce = link.Addr()
	})
	m, _ := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	// The agents publish new offsets only while there are writes.
	stat := func() failover.Stat {
		m.redis.Do("INCR", "n")
		v := g.f.View()
		n, _ := v.Node(o.name)
		return n.Stat
	}
	written, _ := strconv.ParseInt(m.redis.Info("master_repl_offset"), 10, 64)
	o.until("the replica has all writes, according to its agent", func() bool {
		s := stat()
		v := g.f.View()
		n, _ := v.Node(m.name)
		return n.Stat.Offset >= written && s.Offset >= written && s.MasterOffset == s.Offset && s.LagMs < 1000
	})
	if err := links[m.name].Cut(proxy.Both); err != nil {
		t.Fatal(err)
	}
	o.until("its lag grows", func() bool { return stat().LagMs > 2000 })
	if s := stat(); s.Link != "up" {
		t.Errorf("%+v", s)
	}
	links[m.name].Heal()
	o.until("its lag ends", func() bool { return stat().LagMs < 1000 })
	if err := links[m.name].SetTargetDown(); err != nil {
		t.Fatal(err)
	}
	links[m.name].Reset()
	o.until("the reason is published", func() bool {
		s := stat()
		return s.Link == "down" && s.LagMs > 2000 && strings.Contains(s.LinkWhy, "can't connect to the master")
	})
	if err := links[m.name].SetTargetUp(); err != nil {
		t.Fatal(err)
	}
	o.until("the link is up again", func() bool { s := stat(); return s.Link == "up" && s.LinkWhy == "" })
}

// TestRejectedReplica checks that the reason is published if the master rejects a
// replica. Redis then reports again and again that it waits for a full copy.
func TestRejectedReplica(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil)
	m, _ := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	c, err := replica.Open(t.Context(), replica.Target{Addr: m.redis.Addr}) // it stays logged in
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Do(t.Context(), "CONFIG", "SET", "requirepass", "new"); err != nil {
		t.Fatal(err)
	}
	o.redis.Do("CLIENT", "KILL", "TYPE", "master")
	o.until("the reason is published", func() bool {
		if _, err := c.Do(t.Context(), "INCR", "n"); err != nil {
			t.Fatal(err)
		}
		v := g.f.View()
		n, _ := v.Node(o.name)
		return strings.Contains(n.Stat.LinkWhy, "NOAUTH")
	})
}

// TestLagOfCopy checks that the lag of a replica grows while it waits for a full copy,
// which is not a problem.
func TestLagOfCopy(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil)
	m, _ := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	o.redis.Kill()
	o.redis.Wipe()
	m.redis.Do("CONFIG", "SET", "rdb-key-save-delay", "20000000")
	o.redis.Run()
	g.await("its lag grows", func(v failover.View) bool {
		n, _ := v.Node(o.name)
		if n.Stat.LinkWhy != "" {
			t.Fatalf("%+v", n.Stat)
		}
		return n.Stat.Link == "sync" && n.Stat.LagMs > 2000
	})
}

// TestOutage checks that an outage begins again with each Redis process, with each
// master, and after the link has worked.
func TestOutage(t *testing.T) {
	t.Parallel()
	var o linkOutage
	now := time.Now()
	for i, tt := range []struct {
		runID, master string
		works         bool
		want          time.Duration
	}{
		{"r1", "m1", false, 0},
		{"r1", "m1", false, time.Second},
		{"r1", "m1", false, 2 * time.Second},
		{"r2", "m1", false, 0},
		{"r2", "m1", false, time.Second},
		{"r2", "m2", false, 0},
		{"r2", "m2", true, 0},
		{"r2", "m2", false, 0},
		{"r2", "m2", false, time.Second},
	} {
		now = now.Add(time.Second)
		if got := o.observe(tt.runID, tt.master, tt.works, now); got != tt.want {
			t.Errorf("observation %d: broken for %v, want %v", i, got, tt.want)
		}
	}
}

// TestLinkProblem checks the reasons for a replica that receives nothing.
func TestLinkProblem(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		link string
		its  info
		err  error
		want string
	}{
		{"up", info{}, nil, "more slowly"},
		{"down", info{"rdb_last_bgsave_status": "err"}, nil, "can't create a copy"},
		{"down", info{"rdb_last_bgsave_status": "ok"}, nil, "the logs of both servers"},
		{"down", nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, "can't connect to the master at h:1: connection refused"},
		{"down", nil, context.DeadlineExceeded, "can't connect to the master at h:1: it does not answer"},
	} {
		if got := linkProblem("h:1", tt.link, tt.its, tt.err); !strings.Contains(got, tt.want) {
			t.Errorf("%s %v: %s", tt.link, tt.its, got)
		}
	}
}
