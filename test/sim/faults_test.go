package sim

import (
	"time"
)

// faultKind is a kind of fault.
type faultKind int

const (
	killOne faultKind = iota
	powerOne
	powerSome
	powerAll
	powerInWrite
	powerInBoot
	stopOne
	restartAll
	split
	isolate
	oneWay
	partial
	bridge
	ring
	badNetwork
	slowNetwork
	dropConn
	stallDisk
	failSync
	failWrite
	failRead
	failState
	fullDisk
	clockRate
	clockJump
	pause
	slowNode
	transfer
	// The kinds that follow occur only in runs whose members change.
	join
	wipe
	resize
	swap
	move
	vanish
	numFaults
)

var faultNames = [numFaults]string{
	"kill", "power cut", "power cut of some", "power cut of all", "power cut in a write",
	"power cut in a start", "stop", "restart of all", "split", "isolated node",
	"one-way cut", "partial cut", "bridge", "ring", "bad network", "slow network", "lost connection", "stalled disk", "failed sync",
	"failed write", "failed read", "failed checkpoint", "full disk", "clock rate", "clock jump", "pause", "slow node", "transfer",
	"join", "wipe", "resize", "swap", "move", "vanish",
}

// String returns the name of the kind.
func (k faultKind) String() string { return faultNames[k] }

// faults injects random faults until heal is called.
type faults struct {
	w      *world
	healed bool
	undo   []func() // called by heal
}

func newFaults(w *world) *faults {
	f := &faults{w: w}
	gap := func() time.Duration { return w.between(0, 3*w.set.faultGap) }
	w.every(gap, func() bool {
		if !f.healed && len(w.set.faultKinds) > 0 {
			f.inject(pick(w, w.set.faultKinds...))
		}
		return !f.healed
	})
	if w.cfg.Damage {
		f.startDamage()
	}
	return f
}

// during calls begin now, and undo after a random time from lo to hi, or earlier if
// heal is called.
func (f *faults) during(lo, hi time.Duration, begin, undo func()) {
	begin()
	ended := false
	end := func() {
		if !ended {
			ended = true
			undo()
		}
	}
	f.undo = append(f.undo, end)
	f.w.after(f.w.between(lo, hi), end)
}

// heal ends all faults and starts the nodes that are down.
func (f *faults) heal() {
	f.healed = true
	f.w.vanishing = false
	for _, undo := range f.undo {
		undo()
	}
	w := f.w
	w.net.heal()
	for _, n := range w.nodes {
		d := n.disk
		d.full, d.stallUntil = false, 0
		d.failSync = 0
		d.failWrite = 0
		d.failRead = 0
		d.failState = 0
		d.cutAfter = -1
		d.bootCut = 0
		n.slow = 0
		n.clock.setRate(w.now, 1)
		if !n.up {
			n.bootLater(0, 50*time.Millisecond)
		}
	}
	if w.cfg.Misbehavior.NeverHeal {
		for _, n := range w.nodes {
			w.net.setCut(1, n.id, true)
		}
	}
}

func (f *faults) randomNode() *node { return f.w.nodes[f.w.rng.IntN(len(f.w.nodes))] }

// randomNodes returns the IDs of n random nodes.
func (f *faults) randomNodes(n int) map[uint64]bool {
	out := map[uint64]bool{}
	for _, i := range f.w.rng.Perm(len(f.w.nodes))[:n] {
		out[f.w.nodes[i].id] = true
	}
	return out
}

func (f *faults) inject(k faultKind) {
	f.w.mix(8, uint64(k))
	f.w.tracef("fault: %v", k)
	if k != vanish { // counted when it happens
		f.w.result.Faults[k]++
	}
	switch {
	case k <= restartAll:
		f.injectProcess(k)
	case k <= dropConn:
		f.injectNetwork(k)
	case k <= fullDisk:
		f.injectDisk(k)
	case k <= transfer:
		f.injectTime(k)
	default:
		f.injectMembers(k)
	}
}

// restart kills a process and starts another one after a random delay.
func (f *faults) restart(n *node, power bool) {
	if n.up {
		f.w.tracef("node %d down, power cut: %v", n.id, power)
	}
	n.kill(power)
	n.bootLater(time.Millisecond, 4*time.Second)
}

func (f *faults) injectProcess(k faultKind) {
	w := f.w
	switch k {
	case killOne:
		f.restart(f.randomNode(), false)
	case powerOne:
		f.restart(f.randomNode(), true)
	case powerSome:
		hit := f.randomNodes(w.uniform(1, len(w.nodes)))
		for _, n := range w.nodes {
			if hit[n.id] {
				f.restart(n, true)
			}
		}
	case powerAll, restartAll:
		for _, n := range w.nodes {
			f.restart(n, k == powerAll)
		}
	case powerInWrite:
		n := f.randomNode()
		n.disk.cutAfter = w.rng.IntN(8)
	case powerInBoot:
		n := f.randomNode()
		f.restart(n, true)
		n.disk.bootCut = w.uniform(1, 8)
	case stopOne:
		if n := f.randomNode(); n.up && !n.paused() {
			n.exec(0, func() { n.step.Transfer() })
			n.exec(w.between(0, 100*time.Millisecond), n.stop)
		}
	}
}

func (f *faults) injectNetwork(k faultKind) {
	w := f.w
	t := f.w.net
	switch k {
	case badNetwork:
		f.during(time.Second, 8*time.Second, func() {
			t.loss, t.dup, t.reorder = 0.3*w.rng.Float64(), 0.2*w.rng.Float64(), 0.3*w.rng.Float64()
			t.jitter = w.between(0, 40*time.Millisecond)
			t.late = pick(w, 0, 0.01, 0.1)
		}, t.resetQuality)
		return
	case slowNetwork:
		f.during(time.Second, 8*time.Second, func() {
			t.latency = w.between(time.Millisecond, 80*time.Millisecond)
			t.jitter = w.between(0, 100*time.Millisecond)
		}, t.resetQuality)
		return
	case dropConn:
		a, b := f.randomNode(), f.randomNode()
		t.disconnect(a, b, t.conn[a.id][b.id].epoch)
		return
	}
	var cuts [][2]uint64
	each := func(cut func(a, b uint64) bool) {
		for _, a := range w.nodes {
			for _, b := range w.nodes {
				if a != b && cut(a.id, b.id) {
					cuts = append(cuts, [2]uint64{a.id, b.id})
				}
			}
		}
	}
	one, other := f.randomNode().id, f.randomNode().id
	switch k {
	case split:
		side := f.randomNodes(w.uniform(0, len(w.nodes)))
		each(func(a, b uint64) bool { return side[a] != side[b] })
	case isolate:
		each(func(a, b uint64) bool { return a == one || b == one })
	case oneWay:
		in, all := w.chance(0.5), w.chance(0.5)
		each(func(a, b uint64) bool {
			if in {
				a, b = b, a
			}
			return a == one && (all || b == other)
		})
	case partial:
		each(func(a, b uint64) bool { return a == one && b == other || a == other && b == one })
	case bridge:
		side := f.randomNodes(len(w.nodes) / 2)
		each(func(a, b uint64) bool { return side[a] != side[b] && a != one && b != one })
	case ring:
		place := map[uint64]int{}
		for i, n := range w.nodes {
			place[n.id] = i
		}
		each(func(a, b uint64) bool {
			apart := (place[a] - place[b] + len(w.nodes)) % len(w.nodes)
			return apart != 1 && apart != len(w.nodes)-1
		})
	}
	set := func(cut bool) func() {
		return func() {
			for _, c := range cuts {
				t.setCut(c[0], c[1], cut)
			}
		}
	}
	f.during(200*time.Millisecond, 8*time.Second, set(true), set(false))
}

func (f *faults) injectDisk(k faultKind) {
	w := f.w
	n := f.randomNode()
	d := n.disk
	switch k {
	case stallDisk:
		d.stall = w.between(50*time.Millisecond, 4*time.Second)
		d.stallUntil = w.now + int64(w.between(100*time.Millisecond, 5*time.Second))
	case failSync:
		d.failSync = w.uniform(1, 5)
	case failWrite:
		d.failWrite = w.uniform(1, 5)
	case failRead:
		d.failRead = w.uniform(1, 5)
	case failState:
		d.failState = 1
	case fullDisk:
		f.during(500*time.Millisecond, 10*time.Second, func() { d.full = true }, func() { d.full = false })
	}
}

func (f *faults) injectTime(k faultKind) {
	w := f.w
	n := f.randomNode()
	switch k {
	case clockRate:
		rate := 0.5 + 1.5*w.rng.Float64()
		f.during(time.Second, 20*time.Second, func() { n.clock.setRate(w.now, rate) }, func() { n.clock.setRate(w.now, 1) })
	case clockJump:
		by := w.between(0, time.Minute)
		if w.chance(0.1) {
			by = w.between(0, 2*time.Hour)
		}
		if w.chance(0.5) {
			by = -by
		}
		n.clock.wall += int64(by)
	case pause:
		n.pausedUntil = max(n.pausedUntil, w.now+int64(w.between(10*time.Millisecond, 4*time.Second)))
	case slowNode:
		// Delay all steps, or the steps of one goroutine by much more.
		slow := w.between(time.Millisecond, 100*time.Millisecond)
		p := numParts
		if w.chance(0.6) {
			slow = w.between(10*time.Millisecond, 2*time.Second)
			p = part(w.rng.IntN(int(numParts)))
		}
		f.during(time.Second, 6*time.Second, func() { n.slow, n.slowPart = slow, p }, func() { n.slow = 0 })
	case transfer:
		for _, n := range w.nodes {
			if n.up && !n.paused() {
				n.exec(0, func() { n.step.Transfer() })
			}
		}
	}
}
