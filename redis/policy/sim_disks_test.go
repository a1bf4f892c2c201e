package policy_test

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"reflect"
	"slices"
	"syscall"
	"testing"

	. "github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/stall"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/position"
)

// This file has the faults of disks. A server and its agent each have their own.

type diskFault string

const (
	diskOK      diskFault = ""
	diskFull    diskFault = "full"
	diskSlow    diskFault = "slow"
	diskStalled diskFault = "stalled"
)

// delay returns the time that a write takes.
func (f diskFault) delay() int {
	return map[diskFault]int{diskSlow: 6000, diskStalled: math.MaxInt / 2}[f]
}

// simDir is an agent's directory. It implements position.Dir as stall.File does.
type simDir struct {
	w      *world
	fault  diskFault
	files  map[string]any
	writes map[string]*simRecord // those in progress
}

// simRecord is the write of a record.
type simRecord struct {
	value, next any // next is written afterwards
	began       int
}

func (w *world) newDir() *simDir {
	return &simDir{w: w, files: make(map[string]any), writes: make(map[string]*simRecord)}
}

func (d *simDir) Load(name string, v any) error {
	if d.files[name] == nil {
		return fs.ErrNotExist
	}
	reflect.ValueOf(v).Elem().Set(reflect.ValueOf(d.files[name]))
	return nil
}

func (d *simDir) Store(name string, v any) error {
	switch {
	case d.Pending(name):
		d.writes[name].next = v
	case d.files[name] == v:
	case d.fault == diskFull:
		return syscall.ENOSPC
	case d.fault == diskOK:
		d.files[name] = v
	default:
		d.writes[name] = &simRecord{value: v, next: v, began: d.w.now}
	}
	if d.stalled() {
		return stall.ErrStalled
	}
	return nil
}

func (d *simDir) Pending(name string) bool { return d.writes[name] != nil }

func (d *simDir) stalled() bool {
	r := d.writes[position.RecordFile]
	return r != nil && d.w.now-r.began >= int(stall.Limit.Milliseconds())
}

// tend ends the writes that have had their time.
func (d *simDir) tend() {
	for name, r := range d.writes {
		if d.w.now-r.began < d.fault.delay() {
			continue
		}
		d.files[name] = r.value
		r.value = r.next
		r.began = d.w.now
		if d.files[name] == r.next {
			delete(d.writes, name)
		}
	}
}

// flush ends all writes.
func (d *simDir) flush() {
	for name, r := range d.writes {
		d.files[name] = r.next
	}
	clear(d.writes)
}

// cut cuts the power. A write in progress may have reached the disk, and a write in place may
// be torn.
func (d *simDir) cut() (torn bool) {
	for _, name := range slices.Sorted(maps.Keys(d.writes)) {
		switch {
		case d.w.chance(30):
			d.files[name] = d.writes[name].value
		case d.w.chance(10) && name == position.RecordFile:
			delete(d.files, name)
			torn = true
		}
	}
	clear(d.writes)
	return torn
}

// recorded takes the result of a position.Recorder, which fails only with its disk.
func recorded(err error) {
	if err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, stall.ErrStalled) {
		panic(err)
	}
}

// badHost has the faults of the two disks of a host.
type badHost struct{ redis, dir diskFault }

func (h badHost) String() string {
	return fmt.Sprintf("Redis %s, agent %s", cmp.Or(h.redis, "ok"), cmp.Or(h.dir, "ok"))
}

// setDisks changes the faults of a host. Redis can write to the cache of a stalled disk for a while.
func (w *world) setDisks(a *simAgent, h badHost) {
	w.logf("%s: its disks: %v", a.name, h)
	r := a.redis
	r.fault = h.redis
	r.hangsAt = w.now + w.rng.IntN(40_000)
	r.failing = h.redis == diskFull
	r.written = len(r.log)
	a.dir.fault = h.dir
	if h != (badHost{}) {
		w.badDisks[r] = true
	}
}

// cutAndMend cuts the power, and mends all disks.
func (w *world) cutAndMend() {
	w.cutPower()
	for _, a := range w.agents {
		w.setDisks(a, badHost{})
	}
}

// returnAlone starts only the host of a.
func (w *world) returnAlone(a *simAgent) {
	w.powerOn(slices.DeleteFunc(slices.Clone(w.agents), func(o *simAgent) bool { return o == a })...)
}

// expectService demands a master that accepts writes while the faults last.
func (w *world) expectService() {
	for range 300 {
		if slices.ContainsFunc(w.agents, w.acceptsWrites) {
			return
		}
		w.work(1, 100)
	}
	w.fail = cmp.Or(w.fail, "no server accepts writes")
}

// afflict gives a host bad disks for up to 40 s, and cuts the power. That host may return first.
func (h badHost) afflict(host func(*world) *simAgent) func(*world) {
	return func(w *world) {
		a := host(w)
		w.setDisks(a, h)
		w.pass(0, 40_000)
		w.expectService()
		w.cutAndMend()
		if w.chance(50) {
			w.returnAlone(a)
		}
	}
}

// promoteOutdated makes a replica with an outdated file the master, after a full copy of which its
// bad disk has no record. Only that host returns from the cut.
func (h badHost) promoteOutdated(w *world) {
	a := w.anyReplica()
	a.redis.cut = true
	w.pass(20_000, 25_000)
	w.setDisks(a, h)
	a.redis.cut = false
	w.copies = 100
	for !a.redis.linked {
		w.replicate(a.redis)
	}
	w.copies = 0
	a.redis.rewriteEnds = w.now + 60_000
	w.pass(500, 1000)
	w.put(Cmd{Verb: VerbSwitch, ID: "x", Epoch: w.latest().Epoch, To: a.name})
	w.pass(1000, 15_000)
	w.expectService()
	w.cutAndMend()
	w.returnAlone(a)
}

// resumeAfterFinal restarts the master's agent, whose disk then can't withdraw its final record.
func (h badHost) resumeAfterFinal(w *world) {
	a := w.master()
	w.finish(a)
	w.start(a)
	w.setDisks(a, h)
	w.catchUp(a)
	w.inspect(a)
	for range 3 {
		w.step(a) // before the others notice that its session has ended
	}
	w.expectService()
	w.pass(0, 700)
	a.redis.watched = 0 // the first record of an agent has no size
	w.cutAndMend()
}

// promoteAndCut makes a replica the master up to 15 s after its disks have gone bad. Only that host
// returns from the cut.
func (h badHost) promoteAndCut(w *world) {
	a := w.anyReplica()
	w.setDisks(a, h)
	w.pass(0, 15_000)
	w.put(Cmd{Verb: VerbSwitch, ID: "x", Epoch: w.latest().Epoch, To: a.name})
	w.pass(500, 15_000)
	w.cutAndMend()
	w.returnAlone(a)
}

// switchWithoutRecords cuts the power just after a switch that no agent could record.
func switchWithoutRecords(w *world) {
	for _, a := range w.agents {
		a.dir.fault = diskFull
	}
	w.command()
	w.pass(1000, 2000)
	w.cutAndMend()
}

// recoverAndCut cuts the power just after the full disk of a replica has got room again.
func recoverAndCut(w *world) {
	a := w.anyReplica()
	w.setDisks(a, badHost{redis: diskFull})
	w.pass(20_000, 30_000)
	w.setDisks(a, badHost{redis: diskSlow})
	w.pass(500, 3000)
	w.cutAndMend()
	w.returnAlone(a)
}

// TestBadDisks demands that one host with a bad disk stops no group, and that no record lets old data
// win after a power cut.
func TestBadDisks(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	t.Parallel()
	var all []outage
	add := func(name string, stop func(*world)) {
		all = append(all, outage{name: name, stop: stop, reasons: []reason{badDisk, damaged, unsettled}, allowed: tornFiles})
	}
	for _, f := range []diskFault{diskFull, diskSlow, diskStalled} {
		for _, h := range []badHost{{redis: f}, {dir: f}, {f, f}} {
			add(fmt.Sprint("master: ", h), h.afflict((*world).master))
			add(fmt.Sprint("replica: ", h), h.afflict((*world).anyReplica))
		}
		add(fmt.Sprint("promoted: ", badHost{f, f}), badHost{f, f}.promoteAndCut)
		h := badHost{dir: f}
		add(fmt.Sprint("outdated file: ", h), h.promoteOutdated)
		add(fmt.Sprint("final record: ", h), h.resumeAfterFinal)
	}
	add("room again", recoverAndCut)
	all = append(all, outage{name: "switch without records", stop: switchWithoutRecords, allowed: tornFiles})
	playAll(t, all, simSeeds(t, 1, 3))
}
