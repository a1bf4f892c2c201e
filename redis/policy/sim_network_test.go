package policy_test

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	. "github.com/doozer-store/doozer/client/failover"
	. "github.com/doozer-store/doozer/redis/policy"
)

// This file has what agents do about the network beside their loops: they ask the master, pause
// writes that would be lost, and request promises. The times are the slowest that package agent
// allows.

const (
	simAsk      = 1500 // the timeout of a request to the master
	simSYN      = 1000 // the time after which TCP tries again to connect
	simAckLag   = 2000 // the time until a master misses its replicas
	simNoStore  = 600  // and then the store
	simPause    = 600  // the length of a pause
	simOffsetIn = 5000 // the interval at which agents publish their offsets
)

// simContact holds an agent's knowledge of the others.
type simContact struct {
	storeless bool // its host can't reach the store
	validFrom int  // when its session last became valid

	askedEpoch int64
	askedAt    int // start of the pending request to the master, or of the last one
	pending    bool
	heardAt    int // the last answer of the master
	silentFor  int // from then to the end of the last request, if that has failed

	replicaAt int // when a replica of the group last acknowledged
	storeAt   int // when the store last answered, or was last not needed

	promisedUntil int // the end of the promise that it has given

	grantedAt    int   // when all others last promised to keep its master
	grantedEpoch int64 // the epoch of these promises
}

func ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }

// hasStore reports whether the host of an agent reaches the store.
func (a *simAgent) hasStore() bool { return !a.storeless && !a.redis.isolated }

// reaches reports whether the host of r can connect to that of m.
func (r *simRedis) reaches(m *simRedis) bool { return !r.isolated && !m.blocked }

// heartbeat renews the session of an agent.
func (w *world) heartbeat(a *simAgent, s *simSession) {
	if w.now >= s.deadline {
		a.validFrom = w.now
	}
	s.deadline = w.now + w.ttl()
}

func (w *world) validFor(a *simAgent) time.Duration {
	if s := w.sessions[a.session]; s == nil || w.now >= s.deadline {
		return 0
	}
	return ms(w.now - a.validFrom)
}

// tendContact does what an agent does about the network between two ticks.
func (w *world) tendContact(a *simAgent) {
	if !a.up || a.paused {
		return
	}
	v := w.view(a.version)
	w.askMaster(a, &v)
	c := w.contact(a, &v)
	w.pauseWrites(a, &v, c)
	w.requestPromises(a, &v, c.NoStore)
}

// askMaster simulates the requests of masterProbe.run in package agent.
func (w *world) askMaster(a *simAgent, v *View) {
	r := &v.Register
	if a.askedEpoch != v.Epoch || !r.Writable() || r.Node == a.name {
		a.askedEpoch = v.Epoch
		a.pending = false
		a.heardAt = w.now
		a.silentFor = 0
		return
	}
	age := w.now - a.askedAt
	switch m := w.agent(r.Node).redis; {
	case a.pending && age >= simAsk:
		a.pending = false
		a.askedAt = w.now
		a.silentFor = w.now - a.heardAt
	case a.pending && (age < simSYN || age > simSYN+100), !a.pending && age < simLook:
	case m.up && !m.hung && a.redis.reaches(m):
		a.pending = false
		a.askedAt = w.now
		a.heardAt = w.now
		a.silentFor = 0
	case !a.pending:
		a.pending = true
		a.askedAt = w.now
	}
}

// contact simulates what the pauser of package agent finds out.
func (w *world) contact(a *simAgent, v *View) Connectivity {
	m := a.redis
	acknowledges := func(r *simRedis) bool { return r.up && !r.hung && r.linked && r.source == m.addr && r.reaches(m) }
	if m.hung || slices.ContainsFunc(w.redis, acknowledges) {
		a.replicaAt = w.now
	}
	c := Connectivity{NoReplica: w.now-a.replicaAt >= simAckLag}
	if a.hasStore() || !c.NoReplica {
		a.storeAt = w.now
	}
	c.NoStore = w.now-a.storeAt >= simNoStore
	c.PromiseAge = ms(w.now - a.grantedAt)
	c.Promised = a.grantedEpoch == v.Epoch && c.PromiseAge < ms(w.ttl()*4/5)
	return c
}

// pauseWrites simulates pauser.run in package agent.
func (w *world) pauseWrites(a *simAgent, v *View, c Connectivity) {
	s := Situation{View: *v, Name: a.name, SinceAutoFailover: time.Hour}
	s.View.Fresh = true
	if a.gate && ShouldPauseWrites(s, c) {
		a.redis.pausedUntil = w.now + simPause
	}
}

// requestPromises simulates package promise, but the promises keep no gate open.
func (w *world) requestPromises(a *simAgent, v *View, hurried bool) {
	if !AsksForPromises(&Situation{View: *v, Name: a.name, Session: a.session}) {
		return
	}
	lasts := a.session == v.Register.Session && w.sessions[a.session].deadline-w.now >= w.ttl()*3/8
	if lasts && !hurried {
		return
	}
	granted := 0
	for _, o := range w.agents {
		its := w.view(o.version)
		if o != a && o.up && !a.redis.blocked && o.redis.reaches(a.redis) && its.Epoch == v.Epoch && its.MasterAlive {
			o.promisedUntil = w.now + w.ttl()
			granted++
		}
	}
	if granted == len(w.agents)-1 {
		a.grantedAt = w.now
		a.grantedEpoch = v.Epoch
	}
}

// cutFromStore cuts a host off from the store. The last heartbeat of its agent may be a third of
// the TTL old, and the agent keeps a margin.
func (w *world) cutFromStore(a *simAgent) {
	a.storeless = true
	w.sessions[a.session].deadline -= w.ttl()/10 + w.rng.IntN(w.ttl()/3)
}

// isolate cuts a host off from everything.
func (w *world) isolate(a *simAgent) {
	w.logf("%s: its host is cut off", a.name)
	w.cutFromStore(a)
	a.redis.isolated = true
}

// reconnect gives a host the store back. An agent ends no session that it has not watched for a
// whole TTL since.
func (w *world) reconnect(a *simAgent) {
	w.logf("%s: its host is back", a.name)
	if !slices.ContainsFunc(w.agents, (*simAgent).hasStore) {
		w.watchedFrom = w.now + w.ttl()
	}
	a.storeless = false
	a.redis.isolated = false
}

// publishOffsets lets the agents publish their offsets, which publish ignores.
func (w *world) publishOffsets() {
	for _, a := range w.agents {
		if a.up && a.hasStore() && a.local.Up && a.stat.Offset != a.local.Offset {
			a.stat.Offset = a.local.Offset
			w.writeStat(a)
		}
	}
}

// simUsers has what the clients of one master meet during a fault of the network.
type simUsers struct {
	*world
	m *simAgent
	// unreplicatedMs is the time for which m has acknowledged writes that no replica could receive.
	unreplicatedMs int
	rejected       bool
	// elections counts those that have begun.
	elections int
}

// run lets the group work for d milliseconds, or until done returns true.
func (u *simUsers) run(d int, done func() bool) bool {
	for end := u.now + d; u.now < end && u.fail == ""; {
		if done != nil && done() {
			return true
		}
		if u.now%simOffsetIn < 100 {
			u.publishOffsets()
		}
		r := u.m.redis
		switch {
		case !u.acceptsWrites(u.m):
			u.rejected = true
		case r.blocked && u.now >= r.pausedUntil:
			u.unreplicatedMs += 100
		}
		for _, a := range u.agents {
			if a.hasStore() {
				u.catchUp(a)
			}
		}
		before := u.electingAt
		u.work(1, 100)
		if u.electingAt != before {
			u.elections++
		}
	}
	return false
}

func (u *simUsers) failf(format string, args ...any) {
	u.fail = cmp.Or(u.fail, fmt.Sprintf(format, args...))
}

// expectFailover demands that another server accepts writes within d milliseconds, and calls
// checkUnreplicated.
func (u *simUsers) expectFailover(d int) {
	replaced := func() bool {
		return slices.ContainsFunc(u.agents, func(a *simAgent) bool { return a != u.m && u.acceptsWrites(a) })
	}
	if !u.run(d, replaced) {
		u.failf("no other server accepts writes after %d ms", d)
	}
	u.checkUnreplicated()
}

// checkUnreplicated demands that the master has acknowledged such writes for at most 3 s.
func (u *simUsers) checkUnreplicated() {
	if u.unreplicatedMs > 3000 {
		u.failf("%s has acknowledged unreplicated writes for %d ms", u.m.name, u.unreplicatedMs)
	}
}

// expectSameMaster demands that writes succeed again within d milliseconds, and that no election
// begins, also not later.
func (u *simUsers) expectSameMaster(d int) {
	if !u.run(d, func() bool { return u.acceptsWrites(u.m) && u.now >= u.m.redis.pausedUntil }) {
		u.failf("%s accepts no writes after %d ms", u.m.name, d)
	}
	u.run(u.ttl()/2, nil)
	if u.elections > 0 {
		u.fail = u.m.name + " was deposed without need"
	}
}
