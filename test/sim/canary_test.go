package sim

import (
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestCanaries injects each kind of wrong behavior of the environment, and requires
// that the checks find it within a few seeds. A check that has never failed proves
// nothing.
func TestCanaries(t *testing.T) {
	need.Tier(t, need.All)
	for _, c := range []struct {
		name  string
		wrong Misbehavior
		nodes int
	}{
		{"a disk that lies about syncs", Misbehavior{LyingDisk: true}, 0},
		{"an answer before the log is synced", Misbehavior{EarlyAck: true}, 0},
		{"a vote that is not stored", Misbehavior{ForgetVote: true}, 3},
		{"a read that asks no majority", Misbehavior{StaleReads: true}, 3},
		{"a retry without its number", Misbehavior{RetryWithoutID: true}, 0},
		{"a watch that loses a change", Misbehavior{DropEvent: true}, 0},
		{"a watch that repeats a change", Misbehavior{RepeatEvent: true}, 0},
		{"a watch that splits a rev", Misbehavior{SplitRev: true}, 0},
		{"a mark that is too high", Misbehavior{EarlyMark: true}, 0},
		{"a watch that misses a heartbeat", Misbehavior{DropBeat: true}, 0},
		{"a state machine that reads a clock", Misbehavior{OtherTime: true}, 3},
		{"a checkpoint that is lost", Misbehavior{DropCheckpoint: true}, 0},
		{"a checkpoint that forgets the members", Misbehavior{OldMembers: true}, 3},
		{"a leader that takes living voters for dead", Misbehavior{DeafLeader: true}, 3},
		{"a leader that changes voters without a probe", Misbehavior{NoProbe: true}, 3},
		{"a restored node that finds no rivals", Misbehavior{NoRivals: true}, 3},
		{"a node that stays cut off", Misbehavior{NeverHeal: true}, 3},
		{"a damaged node that stays out", Misbehavior{NoRejoin: true}, 3},
		{"an end of the log that vanishes", Misbehavior{VanishedEnd: true}, 3},
	} {
		if need.Race && c.wrong != (Misbehavior{StaleReads: true}) {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			const seeds = 100
			lasts := 20 * time.Second
			if c.wrong.DeafLeader {
				lasts = time.Minute // a check needs nodes that have long been healthy
			}
			damage := c.wrong.NoRejoin || c.wrong.VanishedEnd
			if damage {
				lasts = damageFor
			}
			for seed := range uint64(seeds) {
				_, err := run(t, Config{Seed: seed + 1, Nodes: c.nodes, For: lasts, Damage: damage, Misbehavior: c.wrong})
				if err != nil {
					t.Logf("seed %d: %.300v", seed+1, err)
					return
				}
			}
			t.Errorf("not found in %d seeds", seeds)
		})
	}
}
