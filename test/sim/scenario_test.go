package sim

import (
	"fmt"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// scenario starts a run without random faults.
func scenario(t *testing.T, seed uint64, nodes int) *world {
	t.Helper()
	w := newWorld(Config{Seed: seed, Nodes: nodes, For: time.Minute, Random: func(seed uint64) { cryptotest.SetGlobalRandom(t, seed) }})
	w.set.faultKinds = nil
	w.set.membersChange = false
	w.set.opInterval = 100 * time.Millisecond
	w.set.clients = nodes
	w.begin()
	w.pass(t, 5*time.Second)
	return w
}

// pass advances the time by d. It returns the number of entries committed
// meanwhile.
func (w *world) pass(t *testing.T, d time.Duration) int {
	t.Helper()
	before := w.result.Entries
	w.runUntil(w.now+int64(d), nil)
	if w.violation != nil {
		t.Fatalf("seed %d: %v", w.cfg.Seed, w.violation)
	}
	return w.result.Entries - before
}

func (w *world) leader() *node {
	var leader *node
	var highest uint64
	for _, n := range w.nodes {
		if term, ok := n.step.Leads(); ok && term > highest {
			leader, highest = n, term
		}
	}
	return leader
}

// TestStalledDiskOfTheLeader checks that the other nodes continue while the
// leader's disk stalls.
func TestStalledDiskOfTheLeader(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "it has one goroutine")
	for seed := range seeds(t, fewer(10)) {
		w := scenario(t, seed+1, 3+2*int(seed%2))
		d := w.leader().disk
		d.stall = 20 * time.Second
		d.stallUntil = w.now + int64(time.Second)
		w.pass(t, 3*time.Second)
		if n := w.pass(t, 10*time.Second); n < 20 {
			t.Errorf("seed %d: %d entries in 10 s while the leader's disk stalls, want 20", seed+1, n)
		}
		w.heal()
		if w.violation != nil {
			t.Errorf("seed %d: %v", seed+1, w.violation)
		}
	}
}

// TestPartialTopologies cuts links in one or both directions. If some node is
// connected in both directions to enough nodes for a majority, writes must continue
// and leadership must be stable. There is one exception: each such node may lack an
// entry that was sent to a node of the majority just before the cut. Then none of
// them can win an election, and raft doesn't guarantee progress. Real nodes then relay
// their messages (docs/reference/operation.md#broken-links), which is not simulated.
// TestStarWithHubBehind in test/cluster demands progress in this case.
func TestPartialTopologies(t *testing.T) {
	need.Tier(t, need.All)
	need.NoRace(t, "it has one goroutine")
	var cases [][]bool // each element reports whether a directed link is cut
	for bits := range 1 << 6 {
		cuts := make([]bool, 6)
		for i := range cuts {
			cuts[i] = bits>>i&1 == 1
		}
		cases = append(cases, cuts)
	}
	tested := 0
	for i := range seeds(t, len(cases)) {
		w := scenario(t, i+1, 3)
		if w.topology(cases[i]) {
			tested += w.checkProgress(t, fmt.Sprint("3 nodes, cuts ", i))
		}
	}
	for i := range seeds(t, 20) {
		w := scenario(t, i+100, 5)
		cuts := make([]bool, 20)
		p := w.rng.Float64()
		for j := range cuts {
			cuts[j] = w.chance(p)
		}
		if w.topology(cuts) {
			tested += w.checkProgress(t, fmt.Sprint("5 nodes, seed ", i+100))
		}
	}
	t.Logf("%d topologies with a majority", tested)
}

// topology cuts links. It reports whether some node still reaches a majority.
func (w *world) topology(cuts []bool) bool {
	i := 0
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if a != b {
				w.net.setCut(a.id, b.id, cuts[i])
				i++
			}
		}
	}
	return w.majority(func(_, _ *node) bool { return true })
}

// majority reports whether some node reaches a majority for which ok holds.
func (w *world) majority(ok func(a, b *node) bool) bool {
	return slices.ContainsFunc(w.nodes, func(a *node) bool {
		reached := 0
		for _, b := range w.nodes {
			if a == b || w.net.open(a.id, b.id) && ok(a, b) {
				reached++
			}
		}
		return 2*reached > len(w.nodes)
	})
}

// electable reports whether some node can win the votes of a majority.
func (w *world) electable(t *testing.T) bool {
	t.Helper()
	last := func(n *node) (term, index uint64) {
		index, err := n.log.LastIndex()
		if err == nil {
			term, err = n.log.Term(index)
		}
		if err != nil {
			t.Fatal(err)
		}
		return term, index
	}
	return w.majority(func(a, b *node) bool {
		at, ai := last(a)
		bt, bi := last(b)
		return at > bt || at == bt && ai >= bi
	})
}

// checkProgress checks that writes continue. It returns 0 if no node can be
// elected, otherwise 1.
func (w *world) checkProgress(t *testing.T, what string) int {
	t.Helper()
	w.pass(t, 10*time.Second)
	leaders := w.result.Leaders
	entries := w.pass(t, 20*time.Second)
	if entries == 0 && !w.electable(t) {
		t.Logf("%s: no node can win the votes of a majority", what)
		return 0
	}
	leaders = w.result.Leaders - leaders
	if entries < 20 || leaders > 2 {
		t.Errorf("%s: %d entries in 20 s under %d new leaders; cut: %v", what, entries, leaders, w.net.cut)
	}
	return 1
}

// TestReceiverOfASnapshotDies pauses and then kills a follower while it receives a
// snapshot. The leader must notice, and send a new snapshot after the follower has
// restarted.
func TestReceiverOfASnapshotDies(t *testing.T) {
	w := scenario(t, 1, 3)
	l := w.leader()
	f := w.nodes[l.id%3]
	f.kill(false)
	w.pass(t, 20*time.Second)
	f.start()
	sending := func() bool { return w.net.conn[l.id][f.id].endSnapshot != nil }
	for range 10_000 {
		if sending() {
			break
		}
		w.pass(t, time.Millisecond)
	}
	if !sending() {
		t.Fatal("no snapshot was sent, so nothing was tested")
	}
	f.pausedUntil = w.now + int64(time.Hour)
	w.pass(t, time.Second)
	f.kill(false)
	f.start()
	installed := w.result.Snapshots
	w.heal()
	if w.violation != nil {
		t.Error(w.violation)
	}
	if w.result.Snapshots == installed {
		t.Error("no snapshot was installed")
	}
}

// TestStalledDiskBesideAnOldLeader isolates a follower together with the old
// leader. The follower's disk stalls, so it writes the old leader's entries late,
// together with the entries that replaced them on the other nodes.
func TestStalledDiskBesideAnOldLeader(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "it has one goroutine")
	for seed := range seeds(t, fewer(6)) {
		seed += 5
		w := scenario(t, seed, 5)
		old := w.leader()
		f := w.nodes[old.id%5]
		f.disk.stall = 20 * time.Second
		f.disk.stallUntil = w.now + int64(time.Second)
		for _, n := range w.nodes {
			if n != old && n != f {
				for _, m := range []*node{old, f} {
					w.net.setCut(n.id, m.id, true)
					w.net.setCut(m.id, n.id, true)
				}
			}
		}
		if n := w.pass(t, 5*time.Second); n == 0 {
			t.Fatalf("seed %d: the other nodes committed nothing", seed)
		}
		w.net.heal()
		w.pass(t, 30*time.Second)
		w.heal()
		if w.violation != nil {
			t.Errorf("seed %d: %v", seed, w.violation)
		}
	}
}
