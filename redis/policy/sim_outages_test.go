package policy_test

import (
	"maps"
	"slices"
	"testing"

	. "github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/position"
)

// outage is a way in which a whole group stops.
type outage struct {
	name string
	stop func(*world)
	// reasons are the situations in which the group may then wait for an operator.
	reasons []reason
	// allowed has the admitted findings. Without fileLost, no write may be lost.
	allowed []finding
	sync    int
	rdb     bool
}

var (
	wholeFiles = []finding{needlessCopy}
	tornFiles  = []finding{needlessCopy, fileLost}
)

var outages = []outage{
	{name: "stop in turn", stop: (*world).stopInTurn},
	{name: "stop at once", stop: (*world).stopAtOnce},
	{name: "stop, store first", stop: (*world).stopStoreFirst},
	{name: "stop, store last", stop: (*world).stopStoreLast},
	{name: "stop in turn, sync", stop: (*world).stopInTurn, sync: 1},
	{name: "stop at once, sync", stop: (*world).stopAtOnce, sync: 1},
	{name: "stop in turn, RDB", stop: (*world).stopInTurn, rdb: true},
	{name: "stop at once, RDB", stop: (*world).stopAtOnce, rdb: true},

	{name: "cut, whole files", stop: (*world).cutPower, allowed: wholeFiles},
	{name: "cut", stop: (*world).cutPower, allowed: tornFiles},
	{name: "cut of two", stop: cutTwo, allowed: tornFiles},
	{name: "cut, master late", stop: cutWithLate((*world).master), allowed: tornFiles},
	{name: "cut, replica late", stop: cutWithLate((*world).anyReplica), allowed: tornFiles},
	{name: "cut, replica behind", stop: cutAfter(breakReplication, 20_000), allowed: tornFiles},
	{name: "cut, sync, whole files", stop: (*world).cutPower, sync: 1, reasons: []reason{syncMode}, allowed: wholeFiles},
	{name: "cut, sync", stop: (*world).cutPower, sync: 1, reasons: []reason{syncMode}, allowed: tornFiles},
	{name: "cut near a rewrite", stop: cutAfter(rewriteFiles, 5000), reasons: []reason{unsettled}, allowed: tornFiles},
	{name: "cut after a switch", stop: cutAfter((*world).command, 4000), reasons: []reason{unsettled}, allowed: tornFiles},
	{name: "cut after a failover", stop: cutAfter(powerOffMasterHost, 8000), reasons: []reason{unsettled}, allowed: tornFiles},
	{name: "cut twice", stop: cutAfter(surviveCut, 5000), reasons: []reason{unsettled}, allowed: tornFiles},
	{name: "cut without the agent", stop: cutAfter(stopMasterAgent, 3000), reasons: []reason{unsettled}, allowed: tornFiles},
	{name: "half a command, then stop", stop: stopAfterHalfCommand, allowed: tornFiles},
	{name: "cut, old disk", stop: cutAndRestoreDisk, allowed: tornFiles},
	{name: "cut, old file", stop: cutAndRestoreFile, reasons: []reason{damaged}, allowed: tornFiles},

	{name: "allowed by hand", stop: allowByHand(powerOffReplicaHost), allowed: tornFiles},
	{name: "allowed by hand, no agent", stop: allowByHand(stopMasterAgent), allowed: tornFiles},
	{name: "allowed by hand in a switch", stop: allowByHand(interruptSwitch), reasons: []reason{bypassed}, allowed: tornFiles},
	{name: "promoted by hand", stop: byHand{followed: true}.promote, reasons: []reason{bypassed}, allowed: tornFiles},
	{name: "promoted by hand, alone", stop: byHand{}.promote, reasons: []reason{bypassed}, allowed: tornFiles},
	{name: "promoted by hand, no agent", stop: byHand{unseen: true}.promote, reasons: []reason{bypassed}, allowed: tornFiles},
	{
		name:    "promoted against the manual",
		stop:    byHand{unseen: true, keepsRecord: true}.promote,
		reasons: []reason{bypassed},
		allowed: []finding{needlessCopy, fileLost, lostOldWrite, lostUnsaved},
	},
}

// TestOutages stops whole groups, and starts them again. With -v, it prints in how many runs each
// finding has occurred.
func TestOutages(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	t.Parallel()
	playAll(t, outages, simSeeds(t, 1, 8))
}

// playAll plays outages with each kind of data.
func playAll(t *testing.T, outages []outage, seeds uint64) {
	for _, o := range outages {
		for _, load := range simLoads {
			t.Run(o.name+"/"+load.name, func(t *testing.T) {
				counts := make(map[finding]int)
				for seed := range seeds {
					w := o.play(seed, load)
					for f := range w.found {
						counts[f]++
					}
					if w.fail != "" && !t.Failed() {
						t.Errorf("seed %d: %s\n%s", seed, w.fail, w.lastSteps())
					}
				}
				t.Log(t.Name(), counts)
			})
		}
	}
}

// play runs an outage in a group that has worked for longer than max_lag_s.
func (o *outage) play(seed uint64, load simLoad) *world {
	conf := DefaultConf()
	conf.Sync = o.sync
	conf.RestartWaitMs = 5000
	w := newWorld(seed, 3, conf)
	w.load = load
	w.logs = !o.rdb
	w.saves = o.rdb
	w.calm = true
	w.lossless = !slices.Contains(o.allowed, fileLost)
	w.reasons = o.reasons
	w.allowed = o.allowed
	w.powerOn()
	w.pass(16_000, 21_000)
	o.stop(w)
	w.powerOn()
	return w
}

// cutAfter cuts the power at most d milliseconds after an event.
func cutAfter(event func(*world), d int) func(*world) {
	return func(w *world) {
		event(w)
		w.pass(0, d)
		w.cutPower()
	}
}

// cutWithLate cuts the power. One host returns only when the group works again.
func cutWithLate(host func(*world) *simAgent) func(*world) {
	return func(w *world) {
		late := host(w)
		w.cutPower()
		w.powerOn(late)
	}
}

func cutTwo(w *world) {
	powerOffReplicaHost(w)
	w.pass(0, 299)
	powerOffMasterHost(w)
}

// cutAndRestoreDisk cuts the power. The master's disk then returns from a snapshot.
func cutAndRestoreDisk(w *world) {
	a := w.master()
	file := slices.Clone(a.redis.log)
	dir := maps.Clone(a.dir.files)
	w.pass(20_000, 30_000)
	w.cutPower()
	a.dir.files = dir
	a.redis.disk = file
	a.redis.damaged = true
	if w.chance(50) {
		w.reasons = []reason{damaged}
		w.returnAlone(a)
		w.reasons = nil
	}
}

// cutAndRestoreFile is like cutAndRestoreDisk for Redis's disk alone. The file is from before a
// rewrite, and so is larger than the agent has recorded.
func cutAndRestoreFile(w *world) {
	r := w.master().redis
	w.pass(30_000, 30_000)
	file := slices.Clone(r.log)
	compacted, rewrites := r.compacted, r.rewrites
	rewriteFiles(w)
	w.pass(20_000, 20_000)
	w.cutPower()
	r.disk = file
	r.compacted = compacted
	r.rewrites = rewrites
	r.damaged = true
}

// stopAfterHalfCommand stops the group in an orderly way, after a cut that has left an incomplete
// command in each file. The agents have been restarted in between.
func stopAfterHalfCommand(w *world) {
	w.cutPower()
	for _, r := range w.redis {
		r.halfCommand = 1
	}
	w.powerOn()
	w.pass(11_000, 12_000)
	for _, a := range w.agents {
		a.recorder = position.Open(a.name, a.dir)
	}
	w.pass(3000, 5000)
	w.expectAll()
	w.allowed = nil
	w.stopAtOnce()
}

func breakReplication(w *world) { w.anyReplica().redis.cut = true }

// rewriteFiles starts a rewrite on all servers, since equal files reach their limit together.
func rewriteFiles(w *world) {
	for _, r := range w.redis {
		r.rewriteEnds = w.now + 1000 + w.rng.IntN(1000)
	}
}

func powerOffMasterHost(w *world) { w.powerOff(w.master()) }

func powerOffReplicaHost(w *world) {
	w.storeDown = true
	w.powerOff(w.anyReplica())
}

func surviveCut(w *world) {
	w.cutPower()
	w.powerOn()
}

func stopMasterAgent(w *world) {
	w.storeDown = true
	w.finish(w.master())
	w.master().redis.watched = 0 // the final size is not synced yet
}

// interruptSwitch shuts down the master's host. The store misses the end of its switch.
func interruptSwitch(w *world) {
	w.storeEnds = true
	w.stopHosts(w.master())
	w.storeEnds = false
}

// allowByHand lets an operator allow writes on the master after a fault. Later the power fails.
func allowByHand(fault func(*world)) func(*world) {
	return func(w *world) {
		fault(w)
		w.pass(3000, 3000)
		for _, r := range w.redis {
			if r.up && r.master {
				r.allowWrites()
			}
		}
		w.pass(5000, 30_000)
		w.cutPower()
	}
}

// allowWrites simulates CONFIG SET min-replicas-to-write 0.
func (r *simRedis) allowWrites() {
	r.shut = false
	r.need = 0
	r.byHand = true
}

// byHand is a way to promote a replica while the store and the master are down.
type byHand struct {
	followed    bool // the other replica follows it
	unseen      bool // its agent is stopped, and the master has stopped in an orderly way
	keepsRecord bool // the operator skips the step that deletes the record
}

// promote promotes the best replica. Later the power fails.
func (h byHand) promote(w *world) {
	w.storeDown = true
	if h.unseen {
		w.stopHosts(w.master())
	} else {
		powerOffMasterHost(w)
	}
	w.pass(3000, 3000)
	a := w.anyReplica()
	for _, o := range w.agents {
		if o.up && o.redis.offset() > a.redis.offset() {
			a = o
		}
	}
	if h.unseen {
		w.finish(a)
	}
	if !h.keepsRecord {
		delete(a.dir.files, position.RecordFile)
	}
	w.promote(a.redis)
	a.redis.allowWrites()
	for _, r := range w.redis {
		if h.followed && r.up && !r.master {
			r.source = a.redis.addr
			r.linked = false
		}
	}
	w.pass(20_000, 30_000)
	w.cutPower()
	w.boot(a.redis)
	if h.unseen && a.redis.keys() == 0 {
		// Without keys and without a record, it looks like a server that has lost its disk.
		w.allowed = append(slices.Clone(w.allowed), lostOldWrite)
	}
}
