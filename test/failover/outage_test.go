package failover

import (
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/drill/testbed"
)

// outage is the duration of an outage. All sessions of agents expire in it.
var outage = 2 * failover.DefaultConf().TTL()

// outageFaults are outages of the system that manages the servers. The master should
// continue. The agents of a failsafe group promise not to replace it while doozer is
// not available.
func outageFaults() []fault {
	return []fault{
		{
			name: "failsafe", what: "doozer with keys, or Sentinel, without a majority for longer than the TTL of sessions",
			alone: true, mayStay: true, keys: true,
			before: func(t *trial) { t.awaitNoWarnings() },
			harm:   func(t *trial) { t.stopMajority() },
			heal: func(t *trial) {
				t.awaitWrites(t.slow.Add(outage), some)
				if t.store != nil {
					t.store.regainMajority()
				}
			},
		},
		{
			name: "dead-store", what: "kill -9 of all doozer nodes, started after the TTL of sessions", doozer: true, mayStay: true,
			before: func(t *trial) { t.awaitNoWarnings() },
			harm:   func(t *trial) { t.store.kill() },
			heal: func(t *trial) {
				t.awaitWrites(t.slow.Add(outage), some)
				t.store.start()
			},
		},
		{
			name: "all-guards", what: "kill -9 of all agents or Sentinels, started after " + outage.String(), alone: true, mayStay: true,
			harm: func(t *trial) {
				for _, h := range t.hosts {
					h.killSidecar()
				}
				time.Sleep(outage)
				for _, h := range t.hosts {
					h.startSidecar()
				}
			},
		},
	}
}

// stopMajority stops a majority of the doozer nodes, or kills a majority of the
// Sentinels. A Sentinel that was stopped would do nothing for 30 s afterwards.
func (t *trial) stopMajority() {
	t.t.Helper()
	if t.store != nil {
		t.store.stopMajority()
		return
	}
	for _, h := range t.others {
		h.killSidecar()
	}
}

// awaitNoWarnings waits until no agent has a warning, for example about a missing
// permission.
func (t *trial) awaitNoWarnings() {
	t.t.Helper()
	s, ok := t.system.(*agents)
	if !ok {
		return
	}
	testbed.Eventually(t.t, settleLimit, "no agent warns", func() (bool, string) {
		for _, n := range s.follow.View().Nodes {
			if n.Stat.Warning != "" {
				return false, n.Name + ": " + n.Stat.Warning
			}
		}
		return true, ""
	})
}
