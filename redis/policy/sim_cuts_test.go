package policy_test

import (
	"testing"

	. "github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// simSlack is the time that a failover may take beyond the TTL: a last request to the master, and
// the election.
const simSlack = simAsk + simLook + 1500

// TestNetwork cuts the network of a working group of three or five with the default settings.
func TestNetwork(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	t.Parallel()
	for _, c := range []struct {
		name  string
		fault func(*simUsers)
	}{
		{"cut of the master", (*simUsers).cutMaster},
		{"cut of the replicas", (*simUsers).cutReplicas},
		{"cut of the replicas beside a stalling store", (*simUsers).cutReplicasAndStall},
		{"short cut", (*simUsers).cutBriefly},
		{"flapping link", (*simUsers).flap},
		{"outage of everything", (*simUsers).cutEverything},
		{"quick reboot", (*simUsers).rebootQuickly},
		{"lost host beside a saving server", (*simUsers).failHostBesideSaving},
	} {
		t.Run(c.name, func(t *testing.T) {
			failed := 0
			seeds := simSeeds(t, 4, 12)
			for seed := range seeds {
				w := playNetwork(seed, c.fault)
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

func playNetwork(seed uint64, fault func(*simUsers)) *world {
	nodes := 3
	if seed%4 == 3 {
		nodes = 5
	}
	w := newWorld(seed, nodes, NewConf(nodes))
	w.load = simLoads[0]
	w.logs = true
	w.calm = true
	// The old master has the writes of the first seconds, and saves a copy if it has restarted.
	w.allowed = []finding{absentLost, fileLost, needlessCopy}
	w.powerOn()
	u := &simUsers{world: w, m: w.master()}
	u.run(simOffsetIn+w.rng.IntN(15_000), nil)
	u.rejected = false
	fault(u)
	return w
}

func (u *simUsers) cutMaster() {
	u.isolate(u.m)
	u.m.redis.blocked = true
	u.expectFailover(u.ttl() + simSlack)
}

// block lets only the store and the clients reach the master.
func (u *simUsers) block(blocked bool) {
	u.logf("%s: the replicas can't reach it: %t", u.m.name, blocked)
	u.m.redis.blocked = blocked
}

func (u *simUsers) cutReplicas() {
	u.block(true)
	u.expectFailover(u.ttl() + simSlack)
}

// cutReplicasAndStall lets the store stall once while the replicas miss the master. If that breaks
// a session, the failover may take 3 s longer.
func (u *simUsers) cutReplicasAndStall() {
	began := u.now
	u.block(true)
	u.run(u.rng.IntN(u.ttl()), nil)
	for _, a := range u.agents {
		u.cutFromStore(a)
	}
	u.run(u.rng.IntN(began+u.ttl()-u.now+1), nil)
	for _, a := range u.agents {
		u.reconnect(a)
	}
	const heartbeat = 100 // a session can still break before its next one
	u.run(heartbeat, nil)
	extra := 0
	for _, a := range u.agents {
		if u.validFor(a) < ms(500) {
			extra = 3000 - heartbeat
		}
	}
	u.expectFailover(max(began+u.ttl()-u.now, extra) + simSlack)
}

// cutBriefly cuts the master off for up to half of the TTL, from everything or from its replicas.
func (u *simUsers) cutBriefly() {
	if u.chance(50) {
		u.isolate(u.m)
	}
	u.block(true)
	u.run(u.rng.IntN(u.ttl()/2+1), nil)
	u.reconnect(u.m)
	u.block(false)
	u.expectSameMaster(simSYN + simPause + 1000)
	if u.rejected {
		u.failf("%s has rejected writes", u.m.name)
	}
}

// flap lets the master's link fail up to three times before it fails for good, for everything or for
// the replicas. Each time that it returns, the master finds the other hosts up to a second before
// the store.
func (u *simUsers) flap() {
	everything := u.chance(75)
	cut := func() {
		u.unreplicatedMs = 0 // the replicas have caught up
		if everything {
			u.isolate(u.m)
		}
		u.block(true)
	}
	for range 1 + u.rng.IntN(3) {
		cut()
		u.run(simAckLag+u.rng.IntN(u.ttl()/5+1), nil)
		u.checkUnreplicated()
		u.m.redis.isolated = false
		u.block(false)
		u.run(u.rng.IntN(1001), nil)
		u.reconnect(u.m)
		u.run(simAsk+u.rng.IntN(u.ttl()/4), nil)
	}
	if u.elections > 0 {
		u.failf("%s was deposed without need", u.m.name)
	}
	cut()
	u.expectFailover(u.ttl() + simSlack)
}

// cutEverything lets no host reach any other for longer than the TTL. They return one by one, and
// find the master up to a second after the store.
func (u *simUsers) cutEverything() {
	for _, a := range u.agents {
		u.isolate(a)
	}
	u.block(true)
	u.run(u.ttl()+u.rng.IntN(u.ttl()), nil)
	for _, a := range u.shuffled() {
		u.run(u.rng.IntN(u.ttl()/len(u.agents)), nil)
		u.reconnect(a)
	}
	u.run(u.rng.IntN(1001), nil)
	u.block(false)
	u.expectSameMaster(simSYN + simPause + 1000)
}

// rebootQuickly restarts the master's host within the TTL. Its Redis loads for much longer.
func (u *simUsers) rebootQuickly() {
	began := u.now
	u.powerOff(u.m)
	u.run(1000+u.rng.IntN(u.ttl()/2), nil)
	u.boot(u.m.redis)
	u.m.redis.loading = true
	u.start(u.m)
	u.expectFailover(began + u.ttl() + simSlack - u.now)
}

// failHostBesideSaving cuts off the new master while the old one saves a copy of its data.
func (u *simUsers) failHostBesideSaving() {
	old := u.m
	u.kill(old.redis)
	u.expectFailover(simSlack)
	u.saveTakes = 6 * u.ttl()
	u.boot(old.redis)
	if !u.run(simSlack, func() bool { return old.saveEnds != 0 }) {
		u.failf("%s saves no copy", old.name)
		return
	}
	u.m = u.master()
	u.run(simOffsetIn, nil)
	u.cutMaster()
}
