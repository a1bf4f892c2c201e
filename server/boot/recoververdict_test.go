package boot

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/mishap"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/restore"
)

// TestRecoverVerdicts damages, removes or swaps two files of one node, or of two nodes of three.
// It compares the verdict with the writes that remain. The long tier tries each pair of files.
func TestRecoverVerdicts(t *testing.T) {
	t.Parallel()
	seed := need.Seed()
	rng := rand.New(rand.NewPCG(seed, 0))
	for i, image := range []string{crashedNodes(t, "a"), crashedCluster(t)} {
		nodes := i + 1
		intact, err := restore.RecoverAll(t.Context(), copyOf(t, image)[:nodes], "", nil)
		if err != nil || !intact.Complete {
			t.Fatalf("without damage: %+v, %v", intact, err)
		}
		n := len(dataFiles(copyOf(t, image)[:nodes]))
		pairs := slices.DeleteFunc(rng.Perm(n*n), func(p int) bool { return p/n == p%n })
		if !need.AtLeast(need.Long) {
			pairs = pairs[:need.Size(4, 12)]
		}
		verdicts := map[string]int{}
		for _, p := range pairs {
			t.Run(fmt.Sprint(nodes, " nodes, files ", p/n, p%n), func(t *testing.T) {
				dirs := copyOf(t, image)[:nodes]
				files := dataFiles(dirs)
				mishap.Strike(t, rng, files[p/n], files[p%n])
				verdicts[checkRecoverVerdict(t, dirs, intact.Rev)]++
			})
		}
		t.Logf("seed %d, %d nodes: %v", seed, nodes, verdicts)
	}
}

func dataFiles(dirs []string) (files []string) {
	for _, dir := range dirs {
		names, _ := filepath.Glob(filepath.Join(dir, "*.*"))
		files = slices.Concat(files, names, segmentsIn(dir))
	}
	return files
}

// checkRecoverVerdict recovers from dirs, and gives up writes if the error says so. last is
// the rev of the last acknowledged write.
func checkRecoverVerdict(t *testing.T, dirs []string, last int64) (verdict string) {
	lost := []string{"c"}[:len(dirs)-1]
	files, r, err := recoverNumbered(t, dirs, lost...)
	if r != nil && r.Complete && r.Rev != last {
		t.Errorf("rev %d of %d counts as complete", r.Rev, last)
	}
	if err == nil {
		if files != crashWrites {
			t.Errorf("only %d files remain, but no write was given up", files)
		}
		return "recovered"
	}
	advice := adviceLost.FindStringSubmatch(err.Error())
	if advice == nil {
		return "refused"
	}
	files, r, err = recoverNumbered(t, dirs, strings.Split(advice[1], ",")...)
	if err != nil {
		t.Fatalf("the advice leads nowhere: %v", err)
	}
	if r.Complete || int64(crashWrites-files) > last-r.Rev {
		t.Errorf("%d files remain at rev %d of %d; complete: %t", files, r.Rev, last, r.Complete)
	}
	return "gave up"
}

func withFacts(change func(*datadir.RunRecords)) dirHarm {
	return func(t *testing.T, dir string) {
		runs, err := datadir.OpenRunTracker(dir)
		if err == nil {
			err = runs.Update(change)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestRecoverWithoutProof has directories of a single node that look whole, but are not.
func TestRecoverWithoutProof(t *testing.T) {
	t.Parallel()
	image := crashedNodes(t, "a")
	swapped := func(t *testing.T, dir string) {
		mishap.Swap(t, filepath.Join(dir, "past.json"), filepath.Join(dir, "spare.json"))
	}
	ofPeer := withFacts(func(f *datadir.RunRecords) {
		f.Segment = 1
		f.Peers[1] = datadir.PeerRun{Run: 1}
	})
	foreign := func(t *testing.T, dir string) {
		mishap.Swap(t, filepath.Join(dir, datadir.StateFile), filepath.Join(crashedNodes(t, "a"), "a", datadir.StateFile))
	}
	for name, c := range map[string]struct {
		harms             []dirHarm
		refused, doubtful bool
	}{
		"no past":               {harms: []dirHarm{withoutNewestSegment, without("past.json")}, refused: true},
		"another file as past":  {harms: []dirHarm{withoutNewestSegment, swapped}, refused: true},
		"the past of a peer":    {harms: []dirHarm{withoutNewestSegment, ofPeer}, refused: true},
		"no past and no spare":  {harms: []dirHarm{withoutNewestSegment, without("past.json"), without("spare.json")}},
		"a foreign checkpoint":  {harms: []dirHarm{foreign, inWrite(2)}, refused: true},
		"a superseded timeline": {harms: []dirHarm{withFacts(func(f *datadir.RunRecords) { f.Superseded = "it was restored" })}},
		"a quarantined node":    {harms: []dirHarm{withFacts(func(f *datadir.RunRecords) { f.Quarantined = true })}, doubtful: true},
	} {
		dirs := copyOf(t, image)[:1]
		for _, harm := range c.harms {
			harm(t, dirs[0])
		}
		r, err := restore.RecoverAll(t.Context(), dirs, "", nil)
		if r == nil || r.Complete || r.Doubtful != c.doubtful || (err != nil) != c.refused {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
}
