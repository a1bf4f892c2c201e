package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/doozer-store/doozer/drill"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// shortDrills are the drills of the second tier: one of each kind of fault that only
// real processes can have, each with the more interesting cluster size.
var shortDrills = []struct {
	name  string
	nodes int
}{
	{"kill-leader", 3},
	{"kill-all", 3},
	{"partition", 5},
	{"lost-replies", 3},
	{"lag-install", 3},
	{"bad-disk", 3},
	{"swap-kill", 3},
	{"restore", 3},
}

// TestDrills runs each of shortDrills once. The long tier runs every drill with both
// cluster sizes and random seeds.
func TestDrills(t *testing.T) {
	bin := programs.Doozerd(t)
	r := testbed.Rand(t)
	if testbed.Long() {
		for _, d := range drill.Drills() {
			if d.Name == "upgrade" {
				continue // needs a program of another version; see TestUpgrade in test/release
			}
			for _, n := range []int{3, 5} {
				t.Run(d.Name, func(t *testing.T) { drillOnce(t, bin, d.Name, n, r.Uint64()|1) })
			}
		}
		return
	}
	for _, d := range shortDrills {
		seed := r.Uint64() | 1
		t.Run(d.name, func(t *testing.T) {
			// A drill mostly waits. But the links of all drills run in this process,
			// and five nodes have so many that a busy machine starves them.
			if d.nodes == 3 {
				t.Parallel()
			}
			drillOnce(t, bin, d.name, d.nodes, seed)
		})
	}
}

// TestEveryShape tries all ways to cut links between 3 or 5 nodes. TestDrills tries
// only some.
func TestEveryShape(t *testing.T) {
	need.Tier(t, need.Long)
	bin := programs.Doozerd(t)
	for _, n := range []int{3, 5} {
		for part := range uint64(drill.ShapeParts(n)) {
			t.Run(fmt.Sprintf("%d nodes, part %d", n, part), func(t *testing.T) { drillOnce(t, bin, "cut-every", n, part+uint64(drill.ShapeParts(n))) })
		}
	}
}

// maxTries limits how often an invalid drill is repeated with another seed. Each
// time, drill.Execute also makes several attempts.
const maxTries = 3

// drillOnce runs a drill until it is valid. If the machine is too busy for that, it
// skips the test, or fails it if no test may be skipped.
func drillOnce(t *testing.T, bin, name string, nodes int, seed uint64) {
	for try := 1; ; try++ {
		why := conduct(t, bin, name, nodes, seed)
		if why == "" {
			return
		}
		t.Logf("the drill was invalid: %s", why)
		if try == maxTries {
			need.Skip(t, "the drill was invalid: "+why)
		}
		seed += 2
	}
}

// conduct runs a drill and fails the test for every failed check. If the drill was
// invalid, it returns the reason.
func conduct(t *testing.T, bin, name string, nodes int, seed uint64) (invalid string) {
	rep, err := drill.Execute(context.Background(), drill.Options{
		Binary: bin, Dir: scratch(t, name), Nodes: nodes, Seed: seed, Drills: []string{name},
		MinRate: 6, // low enough for a busy machine
		Log:     func(line string) { t.Log(line) },
	})
	if err != nil && !errors.Is(err, drill.ErrNoDrills) {
		t.Fatal(err)
	}
	for _, s := range rep.Skipped {
		if name == "full-disk" {
			t.Logf("running full-state instead: %s", s.Why)
			return conduct(t, bin, "full-state", nodes, seed)
		}
		need.Skip(t, s.Why)
	}
	for _, run := range rep.Runs {
		for _, c := range run.Checks {
			switch {
			case c.OK:
			case c.Name == "valid":
				invalid = c.Detail
			default:
				t.Errorf("%s: %s", c.Name, c.Detail)
			}
		}
		t.Logf("%d nodes, seed %d: %d operations, %d of unknown outcome; outage %v, recovery %v",
			run.Nodes, run.Seed, run.OK+run.Unknown+run.Refused, run.Unknown, run.Outage, run.Recovery)
	}
	if t.Failed() {
		return ""
	}
	return invalid
}

// scratch returns a directory for a drill. If DOOZER_TEST_KEEP is set, it is
// created there and not removed.
func scratch(t *testing.T, name string) string {
	t.Helper()
	keep := os.Getenv("DOOZER_TEST_KEEP")
	if keep == "" {
		return t.TempDir()
	}
	if err := os.MkdirAll(keep, 0o755); err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp(keep, name+"-")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestDrillsAreRefused checks that drill.Execute rejects invalid options before it starts
// anything.
func TestDrillsAreRefused(t *testing.T) {
	bin := programs.Doozerd(t)
	full := t.TempDir()
	if err := os.WriteFile(full+"/file", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for name, o := range map[string]drill.Options{
		"four nodes":          {Binary: bin, Nodes: 4},
		"no such drill":       {Binary: bin, Drills: []string{"earthquake"}},
		"no such program":     {Binary: full + "/doozerd"},
		"directory not empty": {Binary: bin, Dir: full},
	} {
		if rep, err := drill.Execute(context.Background(), o); err == nil {
			t.Errorf("%s: %+v", name, rep)
		}
	}
}
