package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// patient increases the time after which agents kill a Redis that does not respond,
// since it may only be slow on a busy machine.
func patient(f fault) fault {
	given := f.conf
	f.conf = func(conf *failover.Conf) {
		if given != nil {
			given(conf)
		}
		conf.HangMs = testbed.RecoverLimit.Milliseconds()
	}
	return f
}

// brief returns f for a group with ttl_ms=2000 and max_lag_s=15, unless f sets them. Most faults
// must outlast the TTL, and older groups still have these settings.
func brief(f fault) fault {
	given := f.conf
	f.conf = func(conf *failover.Conf) {
		conf.TTLms, conf.MaxLagS = failover.DefaultConf().TTLms, failover.DefaultConf().MaxLagS
		if given != nil {
			given(conf)
		}
	}
	return f
}

// start starts a group for faults like f.
func start(t *testing.T, f fault) *group {
	t.Helper()
	g := startDoozer(t, newNetwork(t), patient(brief(f)), f.wait > 0)
	g.varied = testbed.Long()
	return g
}

// few are the faults of the short form. Each runs once.
var few = []string{
	"kill-redis", "stop-agent", "kill-both", "cut-master", "cut-store", "no-majority", "empty-restart", "switch",
	"restart-redis", "full-disk", "dead-store", "all-guards",
}

// TestShort injects some kinds of faults into a group with doozer's agents. Only
// writes that asynchronous replication can lose may be lost, and they must be on
// record. No two servers may accept writes for longer than the gate's bound.
func TestShort(t *testing.T) {
	need.Tier(t, need.All)
	for name, kind := range map[string]fault{"failsafe": {}, "no failsafe": {noMaster: true}} {
		t.Run(name, func(t *testing.T) {
			var g *group
			for _, f := range faults() {
				// Only TestCompare runs faults in which a Redis hangs, because patient
				// keeps the agents of this test from killing it. It also prolongs the grace.
				slow := f.name == "stop-redis" || f.name == "cut-kill-grace"
				if !testbed.Long() && !slices.Contains(few, f.name) || f.needs() != kind.needs() || slow {
					continue
				}
				if g == nil {
					g = start(t, f)
				}
				judge(t, f, g.run(f, 0))
			}
		})
	}
}

// TestBackup checks that a replica outside the group keeps no lost master writable.
func TestBackup(t *testing.T) {
	need.Tier(t, need.Long)
	g := start(t, fault{})
	g.backup = true
	for _, f := range faults() {
		if slices.Contains([]string{"cut-master", "cut-kill-agent", "cut-stop-agent", "switch"}, f.name) {
			judge(t, f, g.run(f, 0))
		}
	}
}

// TestDeaths kills the agent that writes the register, at each state on the way to
// a new master. The other agents must continue.
func TestDeaths(t *testing.T) {
	need.Tier(t, need.All)
	for _, f := range faults() {
		if f.die != "" && (testbed.Long() || f.die == failover.Promoting) {
			t.Run(f.name, func(t *testing.T) { judge(t, f, start(t, f).run(f, 0)) })
		}
	}
}

// TestConfirmed checks that writes confirmed by WAIT in sync mode are never lost.
func TestConfirmed(t *testing.T) {
	need.Tier(t, need.All)
	var g *group
	for _, f := range faults() {
		if f.wait == 0 || !testbed.Long() && f.name != "wait-kill-redis" && f.name != "wait-cut-master" {
			continue
		}
		if g == nil {
			g = start(t, f)
		}
		judgeConfirmed(t, f, g.run(f, 0))
	}
}

// TestConfirmedWithShortTTL checks the same for the manual's recipe, sync=1 ttl_ms=1500.
func TestConfirmedWithShortTTL(t *testing.T) {
	need.Tier(t, need.Long)
	g := startSystem(t, "doozer", fault{conf: func(conf *failover.Conf) {
		conf.Sync = 1
		conf.TTLms = 1500
	}})
	for _, f := range waitFaults() {
		judgeConfirmed(t, f, g.run(f, 0))
	}
}

// judgeConfirmed is like judge, and requires that WAIT has confirmed some writes.
func judgeConfirmed(t *testing.T, f fault, o outcome) {
	t.Helper()
	judge(t, f, o)
	if o.confirmed == 0 {
		t.Errorf("%s: no write was confirmed", f.name)
	}
}

// TestKeys checks that the master survives an outage of a store with keys, with
// agents that have only the permissions they need.
func TestKeys(t *testing.T) {
	need.Tier(t, need.All)
	for _, f := range faults() {
		if f.keys {
			judge(t, f, start(t, f).run(f, 0))
		}
	}
}

// judge checks the guarantees that hold regardless of the machine's speed.
func judge(t *testing.T, f fault, o outcome) {
	t.Helper()
	t.Logf("%s: %v", f.name, o)
	// On a busy machine an agent may hang for a while and be declared dead, which
	// causes another failover.
	bound := failover.DefaultConf().GateBound()
	calm := o.failovers <= 1
	withoutOverlap := []string{
		"kill-redis", "kill-both", "empty-restart", "stale-return", "switch", "restart-redis", "full-disk", "dead-store",
		"cut-kill-agent",
	}
	if calm && slices.Contains(withoutOverlap, f.name) {
		bound = 0 // the old master has exited or rejects writes before there is a new one
	}
	if o.two > bound {
		t.Errorf("%s: two servers accepted writes for %v, the bound is %v", f.name, o.two, bound)
	}
	if o.oldLost > 0 && !o.decided {
		t.Errorf("%s: %d writes older than max_lag_s are lost without an operator's word", f.name, o.oldLost)
	}
	if o.confirmedLost > 0 {
		t.Errorf("%s: %d of %d writes that WAIT confirmed are lost", f.name, o.confirmedLost, o.confirmed)
	}
	if f.name == "switch" && calm && o.lost > 0 {
		t.Errorf("%s: %d writes are lost", f.name, o.lost)
	}
	switch o.lostFile {
	case "", "equal", "its process ended":
	default:
		t.Errorf("%s: the file with the lost writes: %s", f.name, o.lostFile)
	}
}

// TestSentinel runs the same harness with Redis Sentinel. On a busy machine a
// Sentinel does nothing for half a minute at a time (TILT mode), so the test is
// part of the long form only.
func TestSentinel(t *testing.T) {
	need.Tier(t, need.Long)
	g := startSentinel(t, newNetwork(t), time.Second)
	for _, f := range faults() {
		if f.name == "kill-redis" {
			t.Logf("%s: %v", f.name, g.run(f, 0))
		}
	}
}
