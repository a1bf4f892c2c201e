package policy_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	. "github.com/doozer-store/doozer/client/failover"
	. "github.com/doozer-store/doozer/redis/policy"
)

// This file has Redis's rule for accepting writes, the faults that test it, and the
// invariant that only one server accepts them.
//
// Redis knows nothing about gates. It counts the connections of replicas whose last
// acknowledgement is at most min-replicas-max-lag old, and compares their number with
// min-replicas-to-write.

const (
	simRounds      = 1500   // the time until the pending rounds of a grace have ended
	simReplTimeout = 60_000 // the time until Redis drops a silent replica
)

// simCount is the state of a server's count of its replicas.
type simCount struct {
	need  int            // min-replicas-to-write, unless the server is shut
	lagS  int            // min-replicas-max-lag
	acked map[string]int // time of the last acknowledgement of each real replica
	// outside has the replicas without an agent. Those with true are on the server's host.
	outside map[string]bool
	// roundsEnd is the time at which the pending rounds set lagS to lastLagS, or zero.
	roundsEnd, lastLagS int
	// graceCut reports that a client has closed the connection of a grace.
	graceCut bool
	// unseen reports that a replica has attached since the agent last saw Redis.
	unseen bool
}

// replicas updates the connections of m's real replicas, and returns them.
func (w *world) replicas(m *simRedis) map[string]int {
	if !m.master {
		clear(m.acked)
		return nil
	}
	if m.acked == nil {
		m.acked = make(map[string]int)
	}
	for _, r := range w.redis {
		switch attached := r.up && r.linked && r.source == m.addr; {
		case m.isolated: // it gets neither acknowledgements nor the end of a connection
		case !attached:
			delete(m.acked, r.addr)
		case !r.hung:
			m.acked[r.addr] = w.now
		}
	}
	for addr, local := range m.outside {
		if local || !m.isolated {
			m.acked[addr] = w.now
		}
	}
	maps.DeleteFunc(m.acked, func(_ string, at int) bool { return w.now-at > simReplTimeout })
	return m.acked
}

// acceptsWrites reports whether a Redis accepts a write. It assumes the worst case for
// the age of an acknowledgement: Redis counts whole seconds, once a second.
func (w *world) acceptsWrites(a *simAgent) bool {
	r := a.redis
	rejects := r.ending || r.denied || r.failing || r.shut
	if !r.up || r.hung || !r.master || rejects {
		return false
	}
	recent := func(at int) bool { return w.now-at < 1000*(r.lagS+2) }
	good := 0
	if a.gate && recent(a.lastAck) {
		good = a.gateSize
	}
	for _, at := range w.replicas(r) {
		if recent(at) {
			good++
		}
	}
	return good >= r.need
}

// openGate simulates gatekeeper.open in package agent.
func (w *world) openGate(a *simAgent) {
	a.gate = true
	a.gateSession = a.session
	a.streamed = Position{ReplID: a.redis.replid, Offset: a.redis.offset()}
	a.redis.shut = false
	w.fitGate(a)
	w.tendGate(a)
}

// fitGate simulates gatekeeper.check in package agent.
func (w *world) fitGate(a *simAgent) {
	if !a.gate {
		return
	}
	v := w.view(a.version)
	a.conf = v.Conf
	a.gateSize = GateSize(&v, slices.Collect(maps.Keys(w.replicas(a.redis))))
	a.redis.need = a.gateSize
	a.redis.unseen = false
}

// tendGate does what needs no step of an agent's loop: it acknowledges and sends the rounds
// of the grace, or ends a gate that is no longer valid.
func (w *world) tendGate(a *simAgent) {
	r := a.redis
	if r.roundsEnd != 0 && w.now >= r.roundsEnd {
		r.lagS = r.lastLagS
		r.roundsEnd = 0
	}
	switch {
	case w.acks(a):
		conf := a.conf
		a.lastAck = w.now
		r.lagS = conf.GraceLagS()
		r.lastLagS = conf.GateLagS
		r.roundsEnd = w.now + simRounds
		r.graceCut = false
	case !a.paused:
		w.endGate(a)
	}
}

// endGate closes the gate of an agent that is running.
func (w *world) endGate(a *simAgent) {
	if r := a.redis; a.gate && r.up && !r.hung {
		r.shut = true
	}
	w.dropGate(a)
}

// dropGate closes the connections of a gate and its grace. Redis drops the pending rounds,
// so the lag stays high.
func (w *world) dropGate(a *simAgent) {
	a.gate = false
	a.redis.roundsEnd = 0
}

// check verifies that only one server accepts writes, with the exception in DESIGN.md.
func (w *world) check() {
	var all, unexcused []string
	for _, a := range w.agents {
		w.tendGate(a)
		if !w.acceptsWrites(a) {
			continue
		}
		all = append(all, a.name)
		if !w.excused(a) {
			unexcused = append(unexcused, a.name)
		}
	}
	if len(unexcused) > 1 {
		w.fail = cmp.Or(w.fail, fmt.Sprintf("%v accept writes", all))
	}
}

// excused reports whether the server of a may still accept writes beside a new master.
func (w *world) excused(a *simAgent) bool {
	r := a.redis
	silent := int64(w.now - a.lastAck)
	switch {
	case w.conf.Strict:
		return false
	case a.paused && r.graceCut, !a.up && r.unseen:
		return silent < max(w.conf.HangMs+2000, w.conf.TTLms+2000, w.conf.GateBound().Milliseconds())
	}
	return a.paused && silent < w.conf.GateBound().Milliseconds()
}

// cutOffMaster changes the replicas and settings of a healthy group. Then it cuts off the
// master's host, and perhaps its agent fails too.
func (w *world) cutOffMaster() {
	w.heal()
	if w.fail != "" {
		return
	}
	a := w.agent(w.current.Node)
	r := a.redis
	w.changeGateSettings()
	w.changeOutside(r)
	for range 4 {
		w.catchUp(a)
		w.inspect(a)
		w.work(1, simLook)
	}
	if w.chance(20) {
		w.attachOutside(r, false)
	}
	w.logf("%s: its host is cut off", a.name)
	r.isolated, r.blocked = true, true
	switch w.rng.IntN(4) {
	case 0:
		w.stop(a)
	case 1:
		w.logf("%s: the agent hangs", a.name)
		a.paused = a.up
	case 2:
		w.logf("%s: the agent hangs, and a client kills the connection of the grace", a.name)
		a.paused = a.up
		r.graceCut = true
		r.roundsEnd = 0
	}
	w.work(30, simLook)
	r.isolated, r.blocked = false, false
	w.work(4, simLook)
}

// changeGateSettings changes the settings on which the gate depends.
func (w *world) changeGateSettings() {
	w.conf.Strict = w.chance(30)
	w.conf.GateLagS = 1 + w.rng.IntN(3)
	w.conf.HangMs = 1000 * (1 + w.rng.Int64N(10))
	w.logf("strict is %t, gate_lag_s %d, hang_ms %d", w.conf.Strict, w.conf.GateLagS, w.conf.HangMs)
	w.write(nil, func(set func(string, []byte), _ func(string)) { set(Paths("g").Conf(), w.conf.Encode()) })
}

// changeOutside replaces the replicas outside the group.
func (w *world) changeOutside(m *simRedis) {
	for addr := range m.outside {
		delete(m.acked, addr)
	}
	m.outside = nil
	for range w.rng.IntN(4) {
		w.attachOutside(m, w.chance(50))
	}
}

func (w *world) attachOutside(m *simRedis, local bool) {
	addr := fmt.Sprintf("backup%d:1", w.id())
	w.logf("%s: %s attaches, on the same host: %t", m.addr, addr, local)
	if m.outside == nil {
		m.outside = make(map[string]bool)
	}
	m.outside[addr] = local
	m.unseen = true
	w.replicas(m)
}
