package failover

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// longCuts are the faults after which a running master is replaced, because no replica reaches it.
var longCuts = []string{"cut-master", "cut-replicas"}

const (
	// lossLimit is the longest time in which such a master may acknowledge writes.
	lossLimit = 3 * time.Second
	// shortCut is a cut that the default settings must survive.
	shortCut = 5 * time.Second
	// longOutage outlasts all sessions.
	longOutage = 16 * time.Second
)

// judgeCut is like judge, and limits the time in which each client made writes that are lost.
func judgeCut(t *testing.T, f fault, o outcome, limit time.Duration) {
	t.Helper()
	judge(t, f, o)
	if lost := max(o.lostFor, o.stuckLostFor); lost > limit {
		t.Errorf("%s: the writes of %v are lost, want at most %v", f.name, lost, limit)
	}
	if o.two > 0 {
		t.Errorf("%s: two servers accepted writes for %v", f.name, o.two)
	}
}

// TestLongCuts checks that a master soon stops acknowledging writes that no replica gets.
func TestLongCuts(t *testing.T) {
	need.Tier(t, need.Long)
	for name, kind := range map[string]fault{
		"three": {},
		"five":  {conf: func(conf *failover.Conf) { *conf = failover.NewConf(5) }},
		"TLS":   {tls: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startSystem(t, "doozer", kind)
			for _, name := range longCuts {
				f := faultNamed(name)
				judgeCut(t, f, g.run(f, 0), lossLimit)
			}
		})
	}
}

// TestLongCutsBesideReleased checks that a group in the middle of an upgrade keeps the same limit.
func TestLongCutsBesideReleased(t *testing.T) {
	need.Tier(t, need.Long)
	released := installed(t, releasedAgent)
	limit := failover.NewConf(hosts).TTL() + lossLimit
	for _, old := range []string{"abc", "a", "b", "bc"} {
		t.Run("released "+old, func(t *testing.T) {
			t.Parallel()
			g := startSystem(t, "doozer", fault{equip: func(h *host) {
				if strings.Contains(old, h.name) {
					h.agent = released
				}
			}})
			for _, name := range longCuts {
				g.moveMaster("a")
				f := faultNamed(name)
				o := g.run(f, 0)
				judgeCut(t, f, o, lossLimit)
				if o.firstWrite > limit {
					t.Errorf("%s: the failover took %v, want at most %v", name, o.firstWrite, limit)
				}
			}
		})
	}
}

// TestEndOfOutage checks that the master stays when a network returns in which no host reached any
// other. The agents find doozer a second before they find the master.
func TestEndOfOutage(t *testing.T) {
	need.Tier(t, need.Long)
	f := fault{
		name: "outage", mayStay: true,
		before: func(t *trial) { t.awaitNoWarnings() },
		harm: func(t *trial) {
			t.net.disconnectAll()
			time.Sleep(longOutage)
			t.net.reopen(t.store.hosts...)
			time.Sleep(time.Second)
			t.net.heal()
		},
		// A report about the master's silence may come late.
		heal: func(t *trial) { t.awaitWrites(t.slow.Add(shortCut), some) },
	}
	o := startSystem(t, "doozer", f).run(f, 0)
	judge(t, f, o)
	if o.to != o.from || o.failovers > 0 || o.lost+o.stuckLost > 0 {
		t.Errorf("want the same master and all writes, but after %d failovers: %v", o.failovers, o)
	}
}

// TestShortCuts checks that job queues with their default settings only wait during a short cut.
// Each runs twice: on the master's host, and on another one through the Sentinel ports.
func TestShortCuts(t *testing.T) {
	need.Tier(t, need.Long)
	g := startSystem(t, "doozer", fault{})
	m := g.host(g.master())
	ports := g.system.(*agents).fronts
	local := "redis://" + m.addr + "/1"
	queues := []*jobQueue{
		rqQueue(t, "RQ", sentinelURL(ports)),
		rqQueue(t, "local RQ", local),
		celeryQueue(t, "Celery", sentinelURL(ports), ""),
		celeryQueue(t, "local Celery", local, ""),
		listQueue(t, "go-redis", redis.NewFailoverClient(&redis.FailoverOptions{MasterName: groupName, SentinelAddrs: ports})),
		listQueue(t, "local go-redis", redis.NewClient(&redis.Options{Addr: m.addr})),
	}
	for name, cut := range map[string]func(*host){"cut-master": g.isolate, "cut-replicas": g.separate} {
		for _, q := range queues {
			q.awaitJobs(t)
		}
		began := time.Now()
		failovers := g.failovers()
		cut(m)
		time.Sleep(shortCut)
		g.net.heal()
		for _, q := range queues {
			q.awaitJobs(t) // nothing restarts a program that has exited
			c := q.count(m.redis, began)
			t.Logf("%s: %s: %d jobs, %d ran twice; longest pause %.1f s", name, q.name, c.added, c.twice, c.pause.Seconds())
			if c.lost+c.stuck > 0 || len(c.failures) > 0 {
				t.Errorf("%s: %d jobs of %s have not run; errors: %q", name, c.lost+c.stuck, q.name, c.failures)
			}
		}
		if g.failovers() != failovers {
			t.Fatalf("%s: there was a failover", name)
		}
		g.awaitRecovery()
	}
}

// TestStepDown checks that job queues with their default settings get no error when only the
// replicas are cut off. They move to the next master.
func TestStepDown(t *testing.T) {
	need.Tier(t, need.Long)
	g := startSystem(t, "doozer", fault{})
	ports := g.system.(*agents).fronts
	outliveMaster(t, g, g.separate,
		celeryQueue(t, "Celery", sentinelURL(ports), ""),
		bullQueue(t, "BullMQ", ioredisSentinels(ports)))
}

// TestOnlyClientsReachMaster checks the manual's options for BullMQ. A master that has also lost
// doozer disconnects no client, so ioredis must leave by itself.
func TestOnlyClientsReachMaster(t *testing.T) {
	need.Tier(t, need.Long)
	g := startSystem(t, "doozer", fault{})
	cut := func(m *host) { g.net.disconnect(m.name, append(g.neighbors(m), g.store.hosts...)...) }
	outliveMaster(t, g, cut, bullQueue(t, "BullMQ", advised(t, "BullMQ")+ioredisSentinels(g.system.(*agents).fronts)))
}

// outliveMaster cuts the master off for good. The queues must continue at the next one, without a
// failure. Nothing restarts a program that has exited.
func outliveMaster(t *testing.T, g *group, cut func(*host), queues ...*jobQueue) {
	for _, q := range queues {
		q.awaitJobs(t)
	}
	old := g.host(g.master())
	cut(old)
	defer g.net.heal()
	testbed.Eventually(t, outcomeLimit, "there is another master", func() (bool, string) {
		m := g.master()
		return m != "" && m != old.name, m
	})
	for _, q := range queues {
		q.awaitJobs(t)
		if failures := q.failed(); len(failures) > 0 {
			t.Errorf("%s had %d failures; the first: %s", q.name, len(failures), failures[0])
		}
	}
}
