package policy_test

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"

	. "github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/need"
	. "github.com/doozer-store/doozer/redis/policy"
)

// simSeeds returns the number of seeds for each case, by the tier. DOOZER_FAILOVER_SEEDS
// overrides it.
func simSeeds(t *testing.T, quick, full uint64) uint64 {
	if text := os.Getenv("DOOZER_FAILOVER_SEEDS"); text != "" {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	return need.Size(quick, full)
}

// TestSimulation runs groups under all kinds of faults. No two servers may
// accept writes at the same time. A master's initial data must never be lost,
// nor any write confirmed in sync mode, nor, without an operator's word, any write
// older than max_lag_s. Once the faults end, the group must get a master that accepts
// writes, with all others as its replicas. It may need an operator only in the situations
// that the manual lists.
func TestSimulation(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	t.Parallel()
	// If a promotion is interrupted, the store never learns the server's new history, so that
	// server saves a copy. A server without its agent can't bid, and neither can a hung one.
	interrupted := []finding{needlessCopy}
	crashes := []finding{needlessCopy, absentLost}
	files := []finding{needlessCopy, absentLost, fileLost}
	for _, c := range []struct {
		name     string
		nodes    int
		change   func(*Conf)
		lossless bool
		restarts bool
		copies   int
		saves    bool
		restores bool
		stale    bool
		logs     bool
		hosts    bool
		cuts     bool
		// shutdowns shuts down masters, and only if another node can take over.
		shutdowns bool
		allowed   []finding
	}{
		{name: "async", nodes: 3, allowed: crashes},
		{name: "copies", nodes: 3, copies: 50, allowed: crashes},
		{name: "sync 1", nodes: 3, change: func(c *Conf) { c.Sync = 1 }, allowed: crashes},
		{name: "sync 1, restarts", nodes: 3, change: func(c *Conf) { c.Sync = 1 }, restarts: true, allowed: crashes},
		{name: "copies, restarts", nodes: 3, restarts: true, copies: 80, allowed: crashes},
		{name: "saved files", nodes: 3, change: func(c *Conf) { c.RestartWaitMs = 1 }, restarts: true, saves: true, allowed: crashes},
		{name: "no files", nodes: 3, change: func(c *Conf) { c.RestartWaitMs = 1 }, restarts: true, copies: 50, allowed: crashes},
		{name: "restored store", nodes: 3, restores: true, allowed: crashes},
		{name: "old data", nodes: 3, stale: true, saves: true, allowed: crashes},
		{name: "old data, append-only files", nodes: 3, stale: true, logs: true, allowed: files},
		{name: "hosts", nodes: 3, hosts: true, saves: true, allowed: crashes},
		{name: "hosts, append-only files", nodes: 3, hosts: true, logs: true, allowed: files},
		{name: "cuts", nodes: 3, cuts: true, allowed: crashes},
		{name: "sync 2", nodes: 3, change: func(c *Conf) { c.Sync = 2 }, allowed: crashes},
		{name: "five, sync 2", nodes: 5, change: func(c *Conf) { c.Sync = 2 }, allowed: crashes},
		{name: "two", nodes: 2, allowed: crashes},
		{name: "strict", nodes: 3, change: func(c *Conf) { c.Strict = true }, allowed: crashes},
		{name: "switches", nodes: 3, lossless: true},
		{name: "switches and shutdowns", nodes: 3, lossless: true, shutdowns: true, allowed: interrupted},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			seeds := simSeeds(t, 4, 100)
			if c.copies > 0 {
				seeds *= 4 // an interrupted copy is rarely the best bid
			}
			if c.stale {
				seeds /= 2 // each has many more steps
			}
			if c.hosts || c.cuts {
				seeds /= 4
			}
			for seed := range seeds {
				conf := DefaultConf()
				if c.change != nil {
					c.change(&conf)
				}
				w := newWorld(seed, c.nodes, conf)
				w.load = simLoads[seed%uint64(len(simLoads))]
				w.reasons = allReasons
				w.allowed = c.allowed
				w.lossless = c.lossless
				w.calm = c.lossless
				w.restarts = c.restarts
				w.shutdowns = c.shutdowns
				w.copies = c.copies
				w.saves = c.saves
				w.stale, w.logs = c.stale, c.logs
				w.hosts = c.hosts
				w.cuts = c.cuts
				w.run(1000)
				if w.fail == "" {
					w.heal()
				}
				if w.fail == "" && c.restores {
					w.restoreStore()
				}
				if w.fail != "" {
					t.Fatalf("seed %d: %s\n%s", seed, w.fail, w.lastSteps())
				}
			}
		})
	}
}

// run executes random steps and faults.
func (w *world) run(steps int) {
	for _, a := range w.agents {
		w.boot(a.redis)
		w.start(a)
	}
	if w.cuts {
		steps /= 200 // each is a whole failover
	}
	for range steps {
		if w.saves && w.chance(5) {
			w.save(w.agents[w.rng.IntN(len(w.agents))])
		}
		switch {
		case w.restarts:
			w.randomRestartStep()
		case w.cuts:
			w.cutOffMaster()
		case w.hosts:
			w.randomHostStep()
		case w.stale:
			w.randomStaleStep()
		default:
			w.randomStep()
		}
		if w.fail != "" {
			return
		}
	}
}

// randomStep executes one random step or fault.
func (w *world) randomStep() {
	a := w.agents[w.rng.IntN(len(w.agents))]
	switch n := w.rng.IntN(100); {
	case n < 55:
		w.step(a)
	case n < 70:
		w.replicate(a.redis)
	case n < 82:
		w.client()
	case n < 90:
		w.tick(1 + w.rng.IntN(50))
	case n < 92:
		w.command()
	case w.shutdowns && a.redis.up && w.hasSuccessor(a):
		w.logf("%s: the process is shutting down", a.redis.addr)
		a.redis.ending = true
		w.catchUp(a)
	case w.shutdowns && !a.redis.up:
		w.boot(a.redis)
	case w.lossless:
		w.step(a)
	case n < 93 && w.chance(20):
		w.acceptLoss()
	case n < 93:
		w.tick(w.rng.IntN(3000))
	case n < 95:
		w.expire()
	case n < 96 && a.redis.up:
		w.kill(a.redis)
	case n < 97:
		switch {
		case !a.redis.up:
			w.boot(a.redis)
		case w.chance(50):
			a.redis.ending = !a.redis.ending // it can also be aborted
		case w.chance(50):
			a.redis.denied = !a.redis.denied
		default:
			a.redis.hung = !a.redis.hung
		}
	case n < 98:
		if a.up {
			a.paused = !a.paused
		}
	case n < 99 && a.up:
		w.stop(a)
	default:
		if !a.up {
			w.start(a)
		}
	}
}

// hasSuccessor reports whether a is the agent of a master that can hand over to
// another node. All servers must be running and connected to it.
func (w *world) hasSuccessor(a *simAgent) bool {
	if slices.ContainsFunc(w.redis, func(r *simRedis) bool {
		return !r.up || r.ending || r != a.redis && (!r.linked || r.source != a.redis.addr)
	}) {
		return false
	}
	v := w.latest()
	s := Situation{View: v, Name: a.name}
	to, _ := Successor(&s, "")
	return v.Register.State == Running && v.Register.Node == a.name && v.Register.RunID == fmt.Sprint(a.redis.runID) && to != nil
}

// randomRestartStep executes one random step in a group that has many writes and
// whose servers fail together. A server that is running again may have lost writes
// that it had confirmed.
func (w *world) randomRestartStep() {
	a := w.agents[w.rng.IntN(len(w.agents))]
	switch n := w.rng.IntN(200); {
	case n < 100:
		w.step(a)
	case n < 110:
		w.replicate(a.redis)
	case n < 180:
		w.client()
	case n < 195:
		w.tick(1 + w.rng.IntN(50))
	case n < 197:
		w.expire()
	case n < 198:
		w.acceptLoss()
	default:
		but := w.redis[w.rng.IntN(len(w.redis))]
		for _, r := range w.redis {
			if r != but {
				w.restart(r)
			}
		}
	}
}

// restart stops a process and usually starts it again at once.
func (w *world) restart(r *simRedis) {
	if r.up {
		w.kill(r)
	}
	if w.chance(80) {
		w.boot(r)
	}
}

// expire ends the sessions whose deadlines have passed. Their owners no longer rely
// on them.
func (w *world) expire() {
	if w.storeDown || w.now < w.watchedFrom || !slices.ContainsFunc(w.agents, (*simAgent).hasStore) {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(w.sessions)) {
		if s := w.sessions[id]; s.alive && w.now > s.deadline {
			s.alive = false
			w.logf("session %s ends", id)
			w.rev++
			w.snapshot()
		}
	}
}

// command submits a switch as an operator would.
func (w *world) command() {
	v := w.latest()
	if v.Cmd != nil || v.Epoch == 0 {
		return
	}
	cmd := Cmd{Verb: VerbSwitch, ID: "x", Epoch: v.Epoch}
	if w.chance(50) {
		cmd.To = w.agents[w.rng.IntN(len(w.agents))].name
	}
	w.put(cmd)
}

func (w *world) put(cmd Cmd) {
	w.write(nil, func(set func(string, []byte), _ func(string)) { set(Paths("g").Cmd(), cmd.Encode()) })
}

// heal ends all faults and steps all agents in turn. The group must settle with a
// master.
func (w *world) heal() {
	w.logf("healed")
	for range 60 {
		for range 20 {
			for _, a := range w.agents {
				if !a.redis.up {
					w.boot(a.redis)
				}
				a.redis.hung = false
				a.redis.ending = false
				a.redis.denied = false
				a.redis.cut = false
				a.paused = false
				a.redis.blocked = false
				if !a.up {
					w.start(a)
				}
				w.inspect(a)
				w.catchUp(a)
				w.step(a)
				w.replicate(a.redis)
			}
			w.tick(50)
			w.expire()
			if w.fail != "" {
				return
			}
		}
		if w.settled() {
			return
		}
		if !w.patient {
			w.acceptLoss()
		}
	}
	v := w.latest()
	for _, a := range w.agents {
		act := Decide(w.situation(a))
		w.logf("%s: %s %s; %+v", a.name, act.Kind, act.Why, a.local)
	}
	w.logf("bids %+v, command %+v, register %+v", v.Bids, v.Cmd, v.Register)
	w.fail = "the group does not settle: " + string(v.Register.State) + " " + v.Register.Node
}

// restoreStore returns the store to any earlier state while all servers work. The
// group must settle again without an operator, and lose nothing.
func (w *world) restoreStore() {
	v := w.latest()
	i := slices.IndexFunc(w.agents, func(a *simAgent) bool { return a.name == v.Register.Node })
	log := slices.Clone(w.agents[i].redis.log)
	w.restore(w.rng.IntN(len(w.versions)))
	w.patient = true
	w.heal()
	v = w.latest()
	i = slices.IndexFunc(w.agents, func(a *simAgent) bool { return a.name == v.Register.Node })
	for _, id := range log {
		if id.isWrite() && w.fail == "" && !slices.Contains(w.agents[i].redis.log, id) {
			w.fail = fmt.Sprintf("%s became the master without write %d", v.Register.Node, id)
		}
	}
}

// acceptLoss acts as an operator who decides an election that can't complete by
// itself.
func (w *world) acceptLoss() {
	v := w.latest()
	if v.Register.State != Electing || v.Cmd != nil && v.Cmd.Epoch == v.Epoch {
		return
	}
	if c := Elect(&v, Forever, Forever); c.Winner == nil {
		w.judgeWait(&v, c.Why)
		w.logf("the operator accepts a loss: %s", c.Why)
		w.put(Cmd{Verb: VerbPromote, AcceptLoss: true, Epoch: v.Epoch})
	}
}

func (w *world) settled() bool {
	v := w.latest()
	if v.Register.State != Running {
		return false
	}
	for _, a := range w.agents {
		r := a.redis
		if a.name == v.Register.Node {
			if !w.acceptsWrites(a) {
				return false
			}
		} else if follows := !r.master && r.linked && r.source == v.Register.Addr; r.up && !follows {
			return false
		}
	}
	return true
}
