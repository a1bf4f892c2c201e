package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// addStandbys lets two nodes join soon, if the clients of this run stay at standbys.
func (w *world) addStandbys() {
	if w.set.stay && w.set.membersChange {
		w.after(time.Second, func() { w.faults.join(); w.faults.join() })
	}
}

// isStandby reports whether n is a member that doesn't vote.
func (w *world) isStandby(n *node) bool {
	return slices.Contains(w.truth.members.last().Learners, n.id)
}

// drawNode returns the node at which a client or a watch connects next. Clients that
// stay use only standbys while there are any, even if all of them are down.
func (w *world) drawNode() *node {
	nodes := w.nodes
	if w.set.stay && slices.ContainsFunc(nodes, w.isStandby) {
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !w.isStandby(n) })
	}
	return nodes[w.rng.IntN(len(nodes))]
}

// TestStandbysAndDelays checks that the seeds for clients at standbys and for
// heartbeats that wait really exercise them.
func TestStandbysAndDelays(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "it has one goroutine")
	var total totals
	for _, seed := range []uint64{5, 20, 25} {
		total.add(mustRun(t, Config{Seed: seed, Nodes: 3, For: 20 * time.Second}))
	}
	if s := total.sum; s.AtStandbys < (s.Writes+s.Reads)/4 || s.Delayed < 20 {
		t.Errorf("of %d calls, standbys completed %d, and %d were heartbeats that could wait", s.Writes+s.Reads, s.AtStandbys, s.Delayed)
	}
}
