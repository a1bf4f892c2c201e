package policy_test

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	. "github.com/doozer-store/doozer/client/failover"
	. "github.com/doozer-store/doozer/redis/policy"
)

// step runs one step of an agent. The agent may read a newer version of the store
// and check its Redis. Then it acts.
func (w *world) step(a *simAgent) {
	if !a.up || a.paused {
		return
	}
	w.tendGate(a)
	if !a.hasStore() {
		w.inspect(a)
		return
	}
	s := w.sessions[a.session]
	if s == nil || !s.alive {
		a.session = fmt.Sprintf("s%d", w.id())
		w.sessions[a.session] = &simSession{alive: true, deadline: w.now + w.ttl()}
		a.validFrom = w.now
		a.started = false
		w.snapshot()
		return
	}
	// Without the store, the agents need each other's promises.
	renews := !w.storeDown || !slices.ContainsFunc(w.agents, func(o *simAgent) bool { return !o.up })
	if renews && w.chance(80) {
		w.heartbeat(a, s)
	}
	if w.now < a.saveEnds {
		return
	}
	if w.chance(70) {
		a.version += w.rng.IntN(len(w.versions) - a.version)
	}
	r := w.view(a.version).Register
	late := r.Writable() && r.Node == a.name && (!a.local.Master || !a.gate)
	if late || w.chance(80) || !a.local.Up {
		w.inspect(a)
	}
	if !a.started || a.registeredRunID != a.syncedRunID {
		w.register(a)
		return
	}
	w.publish(a)
	w.demoteOthers(a)
	w.act(a)
}

// demoteOthers simulates oldMaster.run in package agent.
func (w *world) demoteOthers(a *simAgent) {
	v := w.view(a.version)
	if v.Register.State != Running || !v.MasterAlive || v.Epoch != w.files[Paths("g").Register()].Rev {
		return
	}
	for _, o := range w.agents {
		r := o.redis
		n, ok := v.Node(o.name)
		reachable := r.up && !r.hung && !r.blocked
		abandoned := ok && !n.Alive && o.name != v.Register.Node
		if abandoned && reachable && r.master && HasGroupHistory(&v, new(r.state())) {
			w.logf("%s demotes %s", a.name, o.name)
			r.master = false
			r.fenced = true
		}
	}
}

func (w *world) catchUp(a *simAgent) { a.version = len(w.versions) - 1 }

func (w *world) inspect(a *simAgent) {
	r := a.redis
	switch {
	case !r.up:
		a.local = RedisState{Dead: true, RunID: fmt.Sprint(r.runID)}
	case r.hung && r.slow:
		a.local.Up = false
		a.local.Slow = true
	case r.hung:
		a.local = RedisState{Hung: true, RunID: fmt.Sprint(r.runID), Killable: a.killed != r.runID}
	default:
		a.local = r.state()
		w.fitGate(a)
		v := w.view(a.version)
		if v.Register.State == Running && (v.Register.Node == a.name && r.master && v.Register.RunID == fmt.Sprint(r.runID)) {
			a.syncedRunID = r.runID
		}
		// Like catchUp in package agent: the replica has all of its master's data
		// now.
		i := slices.IndexFunc(w.redis, func(o *simRedis) bool { return o.addr == r.source })
		if v.Register.State == Running && !r.master && r.linked && i >= 0 && w.redis[i].up && w.redis[i].master &&
			r.source == v.Register.Addr && r.offset() >= w.redis[i].offset() && r.replid == w.redis[i].replid {
			a.syncedRunID = r.runID
		}
		a.local.SetRestarted(a.syncedRunID != r.runID)
		w.record(a, &v)
		lostSession := v.Register.Node == a.name && v.Register.Session != a.session
		if r.ending || lostSession {
			w.raiseFloor(a, true)
		}
		if r.ending && !(v.Register.Writable() && v.Register.Node == a.name) {
			a.local.Up = false
		}
	}
}

// record lets an agent read and update its records.
func (w *world) record(a *simAgent, v *View) {
	in := w.info(a.redis)
	a.local.GateOpen = a.gate
	a.recorder.MeasureExcess(&a.local, in, func() (int64, bool) { return a.redis.fileSize(), true })
	a.recorder.Recall(&a.local, in, a.redis.readFile)
	recorded(a.recorder.Update(v, &a.local, in))
	if w.storeDown {
		recorded(a.recorder.UpdateOrigin(v, &a.local))
	}
	a.local.DiskError = cmp.Or(a.local.DiskError, a.recorder.DiskError(&a.local))
	w.watch(a)
}

func (w *world) register(a *simAgent) {
	n := Node{Name: a.name, Addr: a.redis.addr, Session: a.session, Priority: 100, Instance: a.name, RunID: fmt.Sprint(a.syncedRunID)}
	w.write(func() bool { return w.alive(a.session) }, func(set func(string, []byte), _ func(string)) {
		set(Paths("g").Node(a.name), n.Encode())
	})
	a.started, a.registeredRunID = true, a.syncedRunID
	w.catchUp(a)
}

// publish usually writes the state of the Redis if it has changed.
func (w *world) publish(a *simAgent) {
	rs := &a.local
	s := Stat{Role: RoleDown, Link: rs.Link}
	if rs.Up && !rs.Loading {
		s = Stat{Role: RoleReplica, ReplID: rs.ReplID, Link: rs.Link, RunID: rs.RunID, CopyComplete: !rs.CopyIncomplete, Offset: rs.Offset}
	}
	if rs.Master {
		s.Role, s.CopyComplete = RoleMaster, false
	}
	if v := w.view(a.version); a.silentFor > 0 && a.askedEpoch == v.Epoch {
		s.MissedMaster = true
		s.NoMaster = NoMaster(v.Conf, ms(a.silentFor), w.validFor(a))
		s.Epoch = v.Epoch
	}
	s.Loading = rs.Loading
	s.Slow = rs.Slow
	s.DiskStalled = a.dir.stalled()
	if !rs.Master && rs.DiskError != "" || s.DiskStalled {
		s.Note = "its disk fails"
	}
	told := a.stat
	told.Offset = s.Offset
	if told == s || w.chance(20) {
		return
	}
	a.stat = s
	w.writeStat(a)
}

func (w *world) writeStat(a *simAgent) {
	w.write(nil, func(set func(string, []byte), _ func(string)) { set(Paths("g").Stat(a.name), a.stat.Encode()) })
}

func (w *world) situation(a *simAgent) Situation {
	v := w.view(a.version)
	if v.Epoch != a.seenEpoch {
		a.seenEpoch = v.Epoch
		a.since = w.now
		a.bidSince = -1
		a.oldMasterShutOff = false
		a.occupant = OccupantMaster
	}
	w.probeMaster(a, &v)
	if a.bidSince < 0 && len(v.Bids) > 0 && v.Register.State == Electing {
		a.bidSince = w.now
	}
	s := Situation{
		View: v, Name: a.name, Session: a.session, SessionValid: w.now < w.sessions[a.session].deadline, Local: a.local,
		SessionValidFor: w.validFor(a), BoundByPromise: v.Register.Writable() && w.now < a.promisedUntil,
		SinceEpoch: ms(w.now - a.since), SinceBid: -1, SinceAutoFailover: time.Hour, UniqueDataSaved: a.saved == v.Epoch,
		OldMasterShutOff: a.oldMasterShutOff, OldMasterAsked: a.asked == v.Epoch, AgentStopping: a.leaving, Now: int64(w.now), Occupant: a.occupant,
	}
	if a.streamed.ReplID == v.Register.ReplID {
		s.GateOffset = a.streamed.Offset
	}
	if a.bidSince >= 0 {
		s.SinceBid = ms(w.now - a.bidSince)
	}
	if n, ok := v.Node(a.name); ok {
		s.PrevAgentExited = n.Session == a.session && v.Register.Session != a.session
	}
	if a.failed == v.Epoch {
		s.SwitchError = a.failReason
	}
	s.Local.GateOpen = a.gate
	s.View.Fresh = true
	return s
}

// probeMaster simulates the occupant of masterProbe.run in package agent.
func (w *world) probeMaster(a *simAgent, v *View) {
	r := &v.Register
	if !r.Writable() || r.Node == a.name {
		return
	}
	switch m := w.agent(r.Node).redis; {
	case !m.up || !a.redis.reaches(m):
		a.occupant = OccupantNone
	case m.hung:
	case fmt.Sprint(m.runID) == r.RunID:
		a.occupant = OccupantMaster
	default:
		a.occupant = OccupantOther
	}
}

// crash sometimes stops the agent, between any two steps of an action.
func (w *world) crash(a *simAgent) bool {
	if w.calm || !w.chance(3) {
		return false
	}
	w.stop(a)
	return true
}

func (w *world) stop(a *simAgent) {
	w.logf("%s: the agent ends", a.name)
	a.leaving = false
	a.up = false
	w.dropGate(a)
	a.paused = false
	a.local = RedisState{}
	a.next = Position{}
	a.streamed = Position{}
}

func (w *world) act(a *simAgent) {
	s := w.situation(a)
	act := Decide(s)
	if act.Kind == Idle || act.Kind == OpenGate && a.recorder.CorrectionPending() {
		return
	}
	w.logf("%s@%d: %s %s %s %s", a.name, s.View.Epoch, act.Kind, act.Next.State, act.Next.Node, act.Why)
	r := a.redis
	w.checkStall(s, act)
	if act.Kind != WriteRegister && act.Kind != ShutOffOldMaster && act.Kind != Kill && act.Kind != RefuseCommand && (!r.up || r.hung) {
		w.inspect(a)
		if act.Kind == CloseGate {
			w.endGate(a)
		}
		return
	}
	switch act.Kind {
	case CloseGate:
		w.endGate(a)
		r.shut = true
	case OpenGate:
		// The agent's view may be outdated. See acks for the conditions under which
		// the gate stays open.
		if !r.master || s.View.Register.Session != a.session {
			return
		}
		w.openGate(a)
		w.check()
	case WriteRegister:
		w.writeRegister(a, &s, &act)
	case FreezeAndBid:
		w.bid(a, &s)
	case Promote:
		r.shut = true
		if a.local.Source.Restarted() && !r.master {
			w.fenceOthers(r, &s.View)
		}
		w.promote(r)
		if w.crash(a) {
			return
		}
		if !r.backlog {
			r.backlog = true
			r.replid = fmt.Sprintf("r%d", w.id())
			r.replid2 = ""
			r.second = -1
		}
		w.inspect(a)
	case Replicate:
		if r.master && MayHaveUniqueData(&s.View, new(r.state())) && a.saved != s.View.Epoch {
			r.shut = true
			w.inspect(a)
			return
		}
		if !w.hasMaster(&s.View) {
			return
		}
		r.master = false
		r.fenced = false
		r.source = act.Addr
		r.linked = false
		w.inspect(a)
	case Fence:
		r.fence()
		w.inspect(a)
	case SaveUniqueData:
		if !w.hasMaster(&s.View) {
			return
		}
		if w.saveTakes > 0 && a.saveEnds == 0 {
			a.saveEnds = w.now + w.saveTakes
			a.stat.Saving = true
			w.writeStat(a)
			return
		}
		w.judgeSave(a, &s.View)
		r.shut = true
		if !r.master {
			w.promote(r)
		}
		for _, id := range r.log {
			w.saved[id] = true
		}
		a.saved = s.View.Epoch
		w.inspect(a)
	case ShutOffOldMaster:
		a.asked = s.View.Epoch
		for _, o := range w.redis {
			if o.addr == act.Addr && o.up && !o.hung && !o.blocked && w.chance(50) {
				o.shut = true
				a.oldMasterShutOff = true
			}
		}
	case HandOver:
		w.handOver(a, &s, act.Addr)
	case Kill:
		w.endGate(a)
		w.killHung(a, &s, w.agent(act.Node).redis)
		w.inspect(a)
	case RefuseCommand:
		w.write(func() bool { return w.files[Paths("g").Cmd()].Rev == s.View.Cmd.Rev },
			func(_ func(string, []byte), del func(string)) { del(Paths("g").Cmd()) })
		w.catchUp(a)
	}
}

// killHung simulates Agent.kill in package agent.
func (w *world) killHung(a *simAgent, s *Situation, successor *simRedis) {
	if !successor.up || successor.hung || successor.partial || successor.replid != s.View.Register.ReplID {
		return
	}
	a.killed = a.redis.runID
	if successor.offset() >= s.GateOffset && w.chance(80) {
		w.checkKill(a.redis)
		w.kill(a.redis)
	}
}

// fence makes a replica follow no server.
func (r *simRedis) fence() {
	r.fenced = true
	r.linked = false
	r.source = ""
}

// hasMaster reports whether the master in the register is running with its history.
func (w *world) hasMaster(v *View) bool {
	return slices.ContainsFunc(w.redis, func(m *simRedis) bool {
		return m.addr == v.Register.Addr && m.up && !m.hung && !m.blocked && m.master && m.replid == v.Register.ReplID
	})
}

// fenceOthers fences the replicas of r whose nodes have not bid.
func (w *world) fenceOthers(r *simRedis, v *View) {
	for _, a := range w.agents {
		o := a.redis
		hasBid := slices.ContainsFunc(v.Bids, func(b Bid) bool { return b.Node == a.name })
		switch {
		case o == r || !o.up || o.source != r.addr || hasBid:
		case o.hung:
			o.escaped = true
		default:
			o.fence()
		}
	}
}

// promote simulates REPLICAOF NO ONE.
func (w *world) promote(r *simRedis) {
	if r.master {
		return
	}
	r.partial = false // the data that it has is now its history
	r.replid2 = r.replid
	r.second = r.offset() + 1
	r.replid = fmt.Sprintf("r%d", w.id())
	r.master = true
	r.promoted = true
	r.fenced = false
	r.source = ""
	r.linked = false
}

func (w *world) bid(a *simAgent, s *Situation) {
	r := a.redis
	w.endGate(a)
	if r.master {
		r.shut = true
	} else {
		r.fence()
	}
	if w.crash(a) {
		return
	}
	w.inspect(a)
	b := a.recorder.Bid(&s.View, &a.local)
	b.Session = a.session
	b.Priority = 100
	b.CantSave = a.local.DiskError != ""
	r.mayLackWrites = a.syncedRunID != r.runID || r.partial
	p := Paths("g")
	current := func() bool { return w.files[p.Register()].Rev == s.View.Epoch && w.alive(a.session) }
	done := w.write(current, func(set func(string, []byte), _ func(string)) {
		set(p.Bid(s.View.Epoch, a.name), b.Encode())
		n, _ := s.View.Node(a.name)
		if h := a.floor; h.ReplID == s.View.Register.ReplID && (h.ReplID != n.Floor.ReplID || h.Offset > n.Floor.Offset) {
			set(p.Floor(a.name), h.Encode())
		}
	})
	if !done {
		return
	}
	w.judgeAdvice()
	if w.chance(90) {
		w.catchUp(a)
	}
}

func (w *world) writeRegister(a *simAgent, s *Situation, act *Action) {
	p := Paths("g")
	if !act.Next.Writable() || act.Next.Node != a.name {
		w.endGate(a)
	}
	if w.crash(a) || !w.calm && w.chance(3) {
		return // the request was lost
	}
	var old Register
	if f, ok := w.files[p.Register()]; ok {
		old, _ = ParseRegister(f.Value, f.Rev)
	}
	cmd := s.View.Cmd
	done := w.write(func() bool {
		ok := old.Rev == s.View.Epoch
		for _, id := range act.LiveSessions {
			ok = ok && w.alive(id)
		}
		for _, id := range act.ExpiredSessions {
			ok = ok && !w.alive(id)
		}
		if act.DropCmd && cmd != nil {
			ok = ok && w.files[p.Cmd()].Rev == cmd.Rev
		}
		return ok
	}, func(set func(string, []byte), del func(string)) {
		for _, id := range act.SessionsToEnd {
			if w.sessions[id] != nil {
				w.sessions[id].alive = false
			}
		}
		w.checkRegister(old, act.Next, a)
		set(p.Register(), act.Next.Encode())
		w.current = act.Next
		if act.Hist != nil {
			set(p.Hist(act.Hist.Epoch), act.Hist.Encode())
		}
		if act.DropCmd && cmd != nil {
			del(p.Cmd())
			w.acceptAny = w.acceptAny || cmd.AcceptLoss
		}
	})
	w.check()
	if w.crash(a) || !w.calm && w.chance(3) {
		return // the response was lost
	}
	if done {
		w.catchUp(a)
	} else if w.chance(90) {
		w.catchUp(a)
	}
}

// handOver simulates package agent: the agent stops writes, waits until the target
// has all data, makes its own Redis a replica of the target, promotes the target,
// and writes the register.
func (w *world) handOver(a *simAgent, s *Situation, addr string) {
	r := a.redis
	i := slices.IndexFunc(w.redis, func(o *simRedis) bool { return o.addr == addr })
	t := w.redis[i]
	fail := func(why string) {
		a.failed, a.failReason = s.View.Epoch, why
		w.logf("%s: the switch fails: %s", a.name, why)
	}
	if !t.up || t.hung || t.blocked || t.master || t.source != r.addr || !t.linked {
		fail("the target is not connected")
		return
	}
	for range 100 {
		w.replicate(t)
	}
	if t.offset() != r.offset() || t.replid != r.replid || w.chance(10) {
		fail("the target is behind")
		return
	}
	if w.crash(a) {
		return
	}
	r.master = false
	r.fenced = false
	r.source = addr
	r.linked = false
	if r.ending {
		r.fenced, r.source = true, ""
	}
	w.inspect(a)
	if w.crash(a) {
		return
	}
	if !w.calm && w.chance(10) {
		fail("the target was not reached")
		recorded(a.recorder.Demoted(&a.local, w.info(r)))
		return
	}
	t.shut = true
	run := t.state().RunID
	w.promote(t)
	rs := t.state()
	w.storeDown = w.storeDown || w.storeEnds
	if !w.calm && w.chance(5) {
		w.kill(t)
		w.boot(t) // the register then names a process that exited
	}
	rs.RunID = run
	if w.chance(90) { // otherwise it does not write the register in time
		w.writeRegister(a, s, new(s.HandedOver(rs)))
	}
	switch {
	case !a.up:
	case w.current.ReplID == rs.ReplID:
		recorded(a.recorder.HandedOver(&a.local, &rs, w.time()))
	default:
		recorded(a.recorder.UpdateOrigin(&s.View, &rs))
		recorded(a.recorder.Demoted(&a.local, w.info(r)))
	}
}
