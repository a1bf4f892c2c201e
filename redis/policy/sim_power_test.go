package policy_test

import (
	"cmp"
	"slices"

	. "github.com/doozer-store/doozer/client/failover"
	. "github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/position"
)

// This file starts and stops agents and hosts.

// simLeave is the time that an agent has to hand over.
const simLeave = 5000

// start starts an agent, with what it has on disk.
func (w *world) start(a *simAgent) {
	a.up = true
	a.started = false
	a.session = ""
	a.dir.flush() // the previous agent keeps the directory locked until then
	a.recorder = position.Open(a.name, a.dir)
	a.floor = a.storedFloor
}

// mayLeave simulates Agent.leave in package agent.
func (w *world) mayLeave(a *simAgent) bool {
	if !w.alive(a.session) {
		return true
	}
	s := w.situation(a)
	r := &s.View.Register
	if Decide(s).Kind != Idle || r.State == Switching && (r.Node == a.name || r.To == a.name) {
		return false
	}
	return w.storeDown || s.View.Epoch == w.latest().Epoch
}

// finish simulates Agent.finish in package agent, and stops the agent.
func (w *world) finish(a *simAgent) {
	w.endGate(a)
	a.redis.shut = true
	w.inspect(a)
	if v := w.view(a.version); a.local.Up {
		a.redis.unaware = a.redis.master && w.current.To == a.name && v.Register.To != a.name
		recorded(a.recorder.UpdateOrigin(&v, &a.local))
		recorded(a.recorder.Finish(&v, &a.local, w.info(a.redis)))
		if v.Register.Node == a.name && w.raiseFloor(a, true) {
			h := a.floor
			h.OrderlyStopEpoch = v.Epoch
			w.publishFloor(a, h)
			a.storedFloor = a.floor
		}
	}
	if s := w.sessions[a.session]; s != nil {
		w.write(nil, func(func(string, []byte), func(string)) { s.alive = false })
	}
	w.stop(a)
}

// stopAgents stops agents in an orderly way, and all at once.
func (w *world) stopAgents(all ...*simAgent) {
	for _, a := range all {
		w.logf("%s: its host shuts down", a.name)
		a.leaving = true
	}
	for began := w.now; slices.ContainsFunc(all, func(a *simAgent) bool { return a.up }); {
		w.work(1, 1+(w.now-began)/10)
		for _, a := range all {
			if a.up && (w.now-began > simLeave || w.chance(30) && w.mayLeave(a)) {
				w.finish(a)
			}
		}
	}
}

// stopHosts stops agents, and a moment later their servers.
func (w *world) stopHosts(all ...*simAgent) {
	w.stopAgents(all...)
	w.pass(0, 299)
	for _, a := range all {
		w.drain() // a master waits for its replicas
		w.terminate(a.redis)
	}
}

// drain lets all replicas catch up.
func (w *world) drain() {
	for range 30 {
		for _, r := range w.redis {
			w.replicate(r)
		}
	}
}

// stopInTurn shuts down one host after another. The store goes down with the second one, perhaps
// during its switch.
func (w *world) stopInTurn() {
	for i, a := range w.shuffled() {
		w.storeEnds = i == 1 && w.chance(50)
		w.stopHosts(a)
		w.storeDown = i >= 1
		w.pass(0, 3000)
	}
}

// stopAtOnce shuts down all hosts together.
func (w *world) stopAtOnce() {
	w.storeEnds = w.chance(50)
	w.stopHosts(w.shuffled()...)
	w.storeEnds = false
	w.storeDown = true
}

// stopStoreFirst shuts down the store, and then one host after another.
func (w *world) stopStoreFirst() {
	w.storeDown = true
	for _, a := range w.shuffled() {
		w.pass(0, 3000)
		w.stopHosts(a)
	}
}

// stopStoreLast shuts down one host after another, while the store keeps running.
func (w *world) stopStoreLast() {
	for _, a := range w.shuffled() {
		w.stopHosts(a)
		w.pass(0, 3000)
	}
}

// powerOff ends a host. Unless the world is lossless, its file may lose the last second.
func (w *world) powerOff(a *simAgent) {
	w.stop(a)
	torn := a.dir.cut()
	if torn || a.redis.fault.delay() > 0 {
		a.redis.damaged = true // its record is lost, or its file may lose more than a second
	}
	if !a.redis.up {
		return
	}
	w.kill(a.redis)
	if !w.lossless {
		w.tear(a.redis)
	}
}

// cutPower ends all hosts within half a second, and the store with the second one.
func (w *world) cutPower() {
	for i, a := range w.shuffled() {
		w.powerOff(a)
		w.storeDown = w.storeDown || i >= 1
		w.pass(0, 299)
	}
}

// powerOn starts the store, and within a few seconds all hosts except the late ones. It returns
// when the group works again.
func (w *world) powerOn(late ...*simAgent) {
	if w.storeDown {
		w.tick(w.ttl() + 1)
		w.storeDown = false
	}
	for _, a := range w.shuffled() {
		if a.up || slices.Contains(late, a) {
			continue
		}
		if !a.redis.up {
			w.boot(a.redis)
		}
		a.redis.cut = false
		w.start(a)
		w.catchUp(a)
		w.pass(0, 1000)
	}
	for range 20 {
		for range 30 {
			w.work(1, 100)
			if w.settled() {
				return
			}
		}
		w.acceptLoss()
	}
	w.fail = cmp.Or(w.fail, "the group does not settle")
}

// pass lets the group work for a random time between two limits.
func (w *world) pass(least, most int) {
	d := least + w.rng.IntN(most-least+1)
	w.work(d/100, 100)
}

// shuffled returns the agents in a random order.
func (w *world) shuffled() (all []*simAgent) {
	for _, i := range w.rng.Perm(len(w.agents)) {
		all = append(all, w.agents[i])
	}
	return all
}

// anyReplica returns the agent of a random replica.
func (w *world) anyReplica() *simAgent {
	return slices.DeleteFunc(w.shuffled(), func(a *simAgent) bool { return a == w.master() })[0]
}

func (w *world) master() *simAgent { return w.agent(w.current.Node) }

func (w *world) agent(name string) *simAgent {
	return w.agents[slices.IndexFunc(w.agents, func(a *simAgent) bool { return a.name == name })]
}
