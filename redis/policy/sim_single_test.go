package policy_test

import (
	"cmp"
	"fmt"
	"testing"

	. "github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestOneFault lets the master of a working group fail, while the replicas lag or are
// busy. Random faults seldom get there. The group has the default settings, and no finding is allowed.
func TestOneFault(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	t.Parallel()
	for _, c := range []struct {
		name  string
		fault func(*world, *simAgent)
		cache bool
	}{
		{name: "crash", fault: (*world).crashServer},
		{name: "hang", fault: func(_ *world, m *simAgent) { m.redis.hung = true }},
		{name: "lost host", fault: (*world).powerOff},
		{name: "crash beside a full disk", fault: (*world).crashBesideFullDisk},
		{name: "restart without the boot fence", fault: (*world).restartUnfenced},
		{name: "restart of a cache", fault: (*world).restartHost, cache: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			failed := 0
			seeds := simSeeds(t, 10, 30)
			for seed := range seeds {
				conf := NewConf(3)
				if c.cache {
					conf.RestartWaitMs = 0
				}
				w := newWorld(seed, 3, conf)
				w.playOneFault(c.fault)
				if w.fail == "" {
					continue
				}
				if failed++; failed == 1 {
					t.Errorf("seed %d: %s\n%s", seed, w.fail, w.lastSteps())
				}
			}
			t.Logf("%d of %d runs failed", failed, seeds)
		})
	}
}

func (w *world) playOneFault(fault func(*world, *simAgent)) {
	w.load = simLoads[0]
	w.saves = true // but no server ever saves, so each restarts empty
	w.calm = true
	w.powerOn()
	w.pass(1000, 2000)
	w.drain()
	m := w.master()
	for range 30 {
		w.client()
		if w.chance(30) {
			w.replicate(w.anyReplica().redis)
		}
	}
	fault(w, m)
	w.failOver(m)
}

// failOver runs the group until another server than m's accepts writes. From the start of the election,
// each replica may be busy for up to half of the TTL.
func (w *world) failOver(m *simAgent) {
	busyFor := make(map[*simAgent]int)
	for _, a := range w.agents {
		if a != m && w.chance(50) {
			busyFor[a] = w.rng.IntN(w.ttl() / 2)
		}
	}
	for began := w.now; w.now-began < 3*w.ttl(); {
		for _, a := range w.agents {
			if a != m {
				a.redis.slow = w.current.State == Electing && w.now-w.electingAt < busyFor[a]
				a.redis.hung = a.redis.slow
			}
			w.catchUp(a)
			w.step(a)
			if a != m && w.acceptsWrites(a) {
				return
			}
			w.replicate(a.redis)
		}
		w.tick(100)
		w.expire()
	}
	w.fail = cmp.Or(w.fail, fmt.Sprintf("no other server accepts writes: %+v", w.current))
}

func (w *world) crashServer(m *simAgent) { w.kill(m.redis) }

// crashBesideFullDisk crashes the master when both replicas have all data, but one can't save it.
func (w *world) crashBesideFullDisk(m *simAgent) {
	w.drain()
	w.anyReplica().redis.denied = true
	w.work(1, 0)
	w.drain()
	w.kill(m.redis)
}

// restartHost restarts the master's host within the TTL.
func (w *world) restartHost(m *simAgent) {
	w.powerOff(m)
	w.pass(1000, 3000)
	w.boot(m.redis)
	w.start(m)
}

// restartUnfenced is like restartHost after CONFIG REWRITE: Redis starts as a master, before its agent.
func (w *world) restartUnfenced(m *simAgent) {
	w.powerOff(m)
	w.pass(1000, 3000)
	w.boot(m.redis)
	m.redis.master = true
	m.redis.fenced = false
	m.redis.shut = true
	w.pass(1000, 3000)
	w.start(m)
}
