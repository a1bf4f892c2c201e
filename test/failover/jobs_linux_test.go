package failover

import (
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// hostPause is the pause that the default settings must survive.
const hostPause = 3 * time.Second

var jobSteps = []struct {
	name string
	do   func(g *group, master *host)
	// stays requires that there is no failover.
	stays bool
	// mayLose is the number of jobs that may be lost or stuck. A crash can take one on its
	// way to the replicas, and one on its way to the worker.
	mayLose int
}{
	{name: "upgrade of the agents", do: upgradeAgents},
	{name: "switch", do: func(g *group, _ *host) { (&trial{group: g}).mustSwitch() }},
	{name: "pause of the host", stays: true, do: func(_ *group, m *host) {
		m.signalSidecar(syscall.SIGSTOP)
		m.redis.Signal(syscall.SIGSTOP)
		time.Sleep(hostPause)
		m.redis.Signal(syscall.SIGCONT)
		m.signalSidecar(syscall.SIGCONT)
	}},
	{name: "pause of the network", stays: true, do: func(g *group, m *host) {
		g.isolate(m)
		time.Sleep(hostPause)
		g.net.heal()
	}},
	{name: "kill -9 of the master", mayLose: 2, do: func(_ *group, m *host) { m.redis.Kill() }},
}

// upgradeAgents restarts one agent after another with this version, the master's last.
func upgradeAgents(g *group, master *host) {
	sessionOf := func(h *host) string {
		for _, n := range g.system.(*agents).follow.View().Nodes {
			if n.Name == h.name {
				return n.Session
			}
		}
		return ""
	}
	upgrade := func(h *host) {
		old := sessionOf(h)
		h.agent = programs.Doozer(g.t)
		h.signalSidecar(syscall.SIGTERM)
		// The end of the process is not enough, because the view can still show its session.
		testbed.Eventually(g.t, outcomeLimit, "the new agent has a session", func() (bool, string) {
			h.startSidecar()
			now := sessionOf(h)
			return now != "" && now != old, h.name
		})
		g.awaitRecovery()
	}
	for _, h := range g.hosts {
		if h != master {
			upgrade(h)
		}
	}
	upgrade(master)
}

// TestJobs counts the lost and stuck jobs of real applications. They and the group have the
// manual's settings, and nothing restarts a worker.
func TestJobs(t *testing.T) {
	need.Tier(t, need.Long)
	released := installed(t, releasedAgent)
	g := startSystem(t, "doozer", fault{equip: func(h *host) { h.agent = released }})
	s := g.system.(*agents)
	queues := []*jobQueue{
		bullQueue(t, "BullMQ", advised(t, "BullMQ")+ioredisSentinels(s.fronts)),
		bullQueue(t, "BullMQ behind HAProxy", advised(t, "BullMQ")+ioredisAddr(startHAProxy(t, s))),
		celeryQueue(t, "Celery", sentinelURL(s.fronts), advised(t, "Celery")),
	}
	for _, step := range jobSteps {
		for _, q := range queues {
			q.awaitJobs(t)
		}
		began := time.Now()
		failovers := g.failovers()
		step.do(g, g.host(g.master()))
		g.awaitRecovery()
		for _, q := range queues {
			q.awaitJobs(t)
			c := q.count(g.host(g.master()).redis, began)
			t.Logf("%s: %s: %d jobs, %d lost, %d stuck, %d ran twice; longest pause %.1f s",
				step.name, q.name, c.added, c.lost, c.stuck, c.twice, c.pause.Seconds())
			limit := step.mayLose
			if !step.stays {
				limit = max(limit, q.drops)
			}
			if c.lost+c.stuck > limit {
				t.Errorf("%s: %d jobs of %s have not run, want at most %d", step.name, c.lost+c.stuck, q.name, limit)
			}
		}
		if step.stays && g.failovers() != failovers {
			t.Errorf("%s: there was a failover", step.name)
		}
	}
}
