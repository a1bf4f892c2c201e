package policy_test

import (
	"fmt"
	"slices"

	"github.com/doozer-store/doozer/client"
	. "github.com/doozer-store/doozer/client/failover"
	. "github.com/doozer-store/doozer/redis/policy"
)

// This file has the faults that leave servers or the store with old data, and the
// invariant that old data never wins by itself.

// simWrite is an acknowledged write. limit is the highest max_lag_s since then.
type simWrite struct {
	id        entry
	at, limit int
}

// age records a new write. Writes that precede it by more than their limit become old.
func (w *world) age(id entry) {
	w.recent = slices.DeleteFunc(w.recent, func(x simWrite) bool {
		old := w.now-x.at > 1000*x.limit
		if old {
			w.old = append(w.old, x.id)
		}
		return old
	})
	w.recent = append(w.recent, simWrite{id, w.now, int(w.conf.MaxLagS)})
}

// checkOld verifies that a new master has all old writes, unless an operator chose it.
// The recent writes that it has keep their age.
func (w *world) checkOld(master *simAgent, has map[entry]bool, chosen bool) {
	w.recent = slices.DeleteFunc(w.recent, func(x simWrite) bool { return !has[x.id] })
	w.old = slices.DeleteFunc(w.old, func(id entry) bool {
		if !has[id] && !chosen && w.lacks(master.redis, id) && !w.found[lostOldWrite] {
			w.report(lostOldWrite, "%s was elected without the old write %d", master.name, id)
		}
		return !has[id]
	})
}

// raiseFloor simulates floor.update in package agent. It reports whether the floor is
// at the master's position.
func (w *world) raiseFloor(a *simAgent, final bool) bool {
	r := a.redis
	if !a.up || a.paused || !r.up || r.hung || !r.master || !a.hasStore() {
		return false
	}
	if reg := &w.current; !reg.Writable() || reg.RunID != fmt.Sprint(r.runID) || reg.ReplID != r.replid {
		return false
	}
	now := Position{ReplID: r.replid, Offset: r.offset(), Empty: r.keys() == 0}
	for now.Offset > w.current.StartOffset && r.log[r.base+int(now.Offset)-1].op() == opPing {
		now.Offset--
	}
	floor := a.next
	switch {
	case final:
		floor = now
	case a.next.ReplID != now.ReplID:
		a.next, a.nextAt = now, w.now
		return false
	case w.now-a.nextAt < int(w.conf.MaxLagS)*1000/3:
		return false
	}
	a.next, a.nextAt = now, w.now
	a.floor = floor
	if w.storeDown {
		a.storedFloor = floor
	}
	// A master that is confirmed after a restore keeps its history, and starts above its old floor.
	w.floorLog = slices.Clone(r.log[:r.base+int(max(floor.Offset, w.current.StartOffset))])
	w.publishFloor(a, floor)
	return floor == now
}

func (w *world) publishFloor(a *simAgent, floor Position) {
	path := Paths("g").Floor(a.name)
	if value := floor.Encode(); !slices.Equal(w.files[path].Value, value) {
		w.write(nil, func(set func(string, []byte), _ func(string)) { set(path, value) })
	}
}

// randomStaleStep executes one random step in a group whose time passes quickly.
func (w *world) randomStaleStep() {
	a := w.agents[w.rng.IntN(len(w.agents))]
	r := a.redis
	switch n := w.rng.IntN(200); {
	case n < 150:
		w.step(a)
		w.replicate(r)
		w.client()
	case n < 180:
		// The agents keep their sessions meanwhile.
		for range 4 {
			for _, a := range w.agents {
				w.step(a)
			}
			w.tick(simLook)
			w.client()
		}
		w.expire()
	case n < 184:
		r.cut = w.chance(70)
		r.linked = r.linked && !r.cut
		w.logf("%s: replication is broken: %t", r.addr, r.cut)
	case n < 185:
		w.reboot(a)
	case n < 186 && r.up:
		w.kill(r)
	case n < 187 && w.chance(40):
		for _, r := range w.redis {
			w.restart(r)
		}
	case n < 188:
		w.changeLimit()
	case n < 189 && w.chance(50):
		// A backup from before the first master is like a new group.
		if i := w.rng.IntN(len(w.versions)); len(w.view(i).History) > 0 {
			w.restore(i)
		}
	case n < 190:
		w.command()
	case n < 192:
		w.acceptLoss()
	case !r.up:
		w.boot(r)
	case !a.up:
		w.start(a)
	}
}

// reboot stops an agent and then its Redis, in an orderly way. That must lose nothing.
func (w *world) reboot(a *simAgent) {
	if !a.up || !a.redis.up {
		return
	}
	w.logf("%s: its host reboots", a.name)
	a.leaving = true
	for range 5 {
		w.step(a)
	}
	a.leaving = false
	w.endGate(a)
	if v := w.latest(); w.raiseFloor(a, true) && !v.Restored() {
		for _, x := range w.recent {
			w.old = append(w.old, x.id)
		}
		w.recent = nil
	}
	if a.up {
		w.finish(a)
	}
	w.save(a)
	w.kill(a.redis)
}

// changeLimit changes max_lag_s.
func (w *world) changeLimit() {
	w.conf.MaxLagS = 15 + 15*w.rng.Int64N(2)
	w.logf("max_lag_s is %d", w.conf.MaxLagS)
	for i := range w.recent {
		w.recent[i].limit = max(w.recent[i].limit, int(w.conf.MaxLagS))
	}
	w.write(nil, func(set func(string, []byte), _ func(string)) { set(Paths("g").Conf(), w.conf.Encode()) })
}

// restore returns the store to an earlier version. All agents give up their sessions.
// Those in the backup seem to be alive until they expire.
func (w *world) restore(version int) {
	w.logf("the store is restored")
	backup := w.versions[version]
	rise := w.rev + RestoreRise
	w.files = make(map[string]client.File)
	for path, f := range backup.files {
		f.Rev += rise
		w.files[path] = f
	}
	w.rev += rise
	w.current = w.view(version).Register
	clear(w.histories)
	for _, h := range w.view(version).History {
		w.histories[h.NewReplID] = true
	}
	for id, s := range w.sessions {
		s.alive = backup.sessions[id]
		s.deadline = w.now + w.ttl()
	}
	for _, a := range w.agents {
		a.session = ""
		w.endGate(a)
	}
	w.snapshot()
}
