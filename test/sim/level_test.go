package sim

import (
	"strconv"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/store"
)

// levelsOf returns the levels that the cluster of a seed passes through. It has the first one
// from the start.
func levelsOf(seed uint64) []int {
	return [][]int{{4}, {3, 4}, {2, 3, 4}, {4}, {3}, {2, 4}, {2}}[seed%7]
}

// startLevels starts an operator who raises the level now and then. At level 4, the operator
// also forgets the past of some files, unless the cluster will be restored: the truth of a
// restored timeline knows no version from before the oldest rev of the root.
func startLevels(w *world) {
	levels := levelsOf(w.cfg.Seed)
	due := true // the first of levels is to be written
	w.every(func() time.Duration { return 200 * time.Millisecond }, func() bool {
		if len(levels) > 0 && due {
			level := levels[0]
			w.writeControlFile(store.LevelFile, strconv.Itoa(level), func() {
				if len(levels) > 0 && levels[0] == level {
					levels = levels[1:]
					due = false
				}
			})
		}
		return len(levels) > 0 && !w.faults.healed
	})
	w.every(func() time.Duration { return w.between(time.Second, 15*time.Second) }, func() bool {
		due = true
		if w.truth.history.level >= 4 && !w.set.restores && !w.faults.healed {
			w.writeControlFile(store.ForgetFile, pick(w, "/", "/d", "/d/p0", "/d/p1", "/session"), func() { w.result.Forgets++ })
		}
		return !w.faults.healed
	})
}

// writeControlFile makes one attempt to write a file in /ctl, and calls done if it succeeds.
func (w *world) writeControlFile(path, value string, done func()) {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if !n.up || !n.serving {
		return
	}
	cmd := store.Command{Kind: store.System, Ops: []store.Op{{Path: path, Value: []byte(value)}}}
	n.exec(0, func() {
		n.step.Propose(&consensus.Proposal{Data: cmd.Append(nil), Deadline: n.time().Add(time.Second), Done: func(_ any, err error) {
			if err == nil {
				done()
			}
		}})
	})
}
