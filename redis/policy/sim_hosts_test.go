package policy_test

import (
	"cmp"
	"slices"

	. "github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/position"
)

// This file has the faults of everyday operation: slow commands, blocked ports, orderly
// shutdowns of all hosts, and append-only files that a repair has shortened.

// randomHostStep executes one random step, or one of these faults.
func (w *world) randomHostStep() {
	a := w.agents[w.rng.IntN(len(w.agents))]
	r := a.redis
	switch n := w.rng.IntN(400); {
	case n < 340:
		w.step(a)
		w.replicate(r)
		w.client()
	case n < 370:
		w.work(4, simLook)
	case n < 378:
		w.stall(a)
	case n < 386:
		r.blocked = w.chance(40)
		w.logf("%s: its port is blocked: %t", r.addr, r.blocked)
	case n < 388:
		w.shutDownAll()
	case n < 390 && w.logs:
		w.shorten(r)
	case n < 392:
		w.command()
	case !a.up:
		w.start(a)
	}
}

// work lets agents, servers and clients work for some rounds of d milliseconds.
func (w *world) work(rounds, d int) {
	for range rounds {
		for _, a := range w.agents {
			w.step(a)
			w.replicate(a.redis)
			w.client()
		}
		w.tick(d)
		w.expire()
	}
}

// stall blocks a server for one to five seconds. Sometimes its agent stalls too.
func (w *world) stall(a *simAgent) {
	r := a.redis
	w.logf("%s: a slow command", r.addr)
	r.hung, r.slow = r.up, r.up
	a.paused = w.chance(20)
	w.work(2+w.rng.IntN(9), simLook)
	r.hung, r.slow = false, false
	a.paused = false
}

// checkStall verifies that a slow command alone closes no gate.
func (w *world) checkStall(s Situation, act Action) {
	if act.Kind != CloseGate || !s.Local.Slow {
		return
	}
	s.Local.Up = true
	if Decide(s).Kind != CloseGate {
		w.fail = cmp.Or(w.fail, s.Name+" closes its gate because of a slow command")
	}
}

// shutDownAll shuts down the hosts of a healthy group in a random order while clients write,
// and boots them again. The store goes down with the second host, perhaps during its switch.
// No write may be lost. With RDB files, no operator may be needed.
func (w *world) shutDownAll() {
	w.heal()
	w.expectAll()
	w.stopInTurn()
	w.storeDown = false
	w.patient = w.saves
	w.heal()
	w.patient = false
	w.lossless = false
	w.calm = false
}

// expectAll ends the random crashes. From now on, each new master must have all writes of
// the current one, and all later writes.
func (w *world) expectAll() {
	w.lossless = true
	w.calm = true
	clear(w.accepted)
	for _, a := range w.agents {
		for _, id := range a.redis.log {
			if id.isWrite() && a.name == w.current.Node {
				w.accepted[id] = true
			}
		}
	}
}

// shorten cuts the power of a healthy group whose servers all have the same old writes. The
// append-only file of r then loses its end.
func (w *world) shorten(r *simRedis) {
	w.heal()
	// Without a recorded size, only the number of keys shows the loss, and only if keys grow.
	for began := w.now; w.load.maxKeys > 0 && r.watched < settleTime; {
		w.work(1, simLook)
		if w.now-began > 2*settleTime {
			return // another fault has intervened
		}
	}
	// A recorded size is some seconds old, so the writes must be older.
	dir := w.agents[slices.Index(w.redis, r)].dir
	if position.Load[position.Record](dir, position.RecordFile).Size > 0 {
		w.idle = true
		w.work(settleTime/simLook, simLook)
		w.idle = false
	}
	w.drain()
	for _, x := range w.recent {
		w.old = append(w.old, x.id)
	}
	w.recent = nil
	for _, a := range w.agents {
		w.stop(a)
		w.kill(a.redis)
	}
	w.logf("%s: its file is shortened", r.addr)
	r.disk = r.disk[:max(len(r.disk)/2, min(r.compacted, len(r.disk)))] // its base file stays
	r.damaged = true
	w.heal()
}
