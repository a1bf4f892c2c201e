package boot

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/internal/sys/memnet"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/restore"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// crashWrites is the number of files in the directories of crashedCluster.
const crashWrites = 40

// crashedCluster returns a directory with the data directories a, b and c as a power cut
// leaves them. Each log has several segments. Only b has a checkpoint, after 3 writes.
func crashedCluster(t *testing.T) string { return crashedNodes(t, "a", "b", "c") }

// crashedNodes is like crashedCluster for the node a, or for a, b and c.
func crashedNodes(t *testing.T, names ...string) string {
	image := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, new(memnet.Net))
		if len(names) == 1 {
			c.spec = "a=" + c.addr()
		}
		for _, name := range names {
			cfg := c.config(name)
			cfg.SegmentBytes = 8 << 10
			c.startWith(name, cfg)
		}
		c.ready()
		for i := 1; i <= crashWrites; i++ {
			c.setNumbered(i, i)
			synctest.Wait() // each write gets its own batch in all logs
			if i == 3 {
				if _, err := c.nodes[names[len(names)/2]].consensus.CheckpointNow(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := os.CopyFS(image, os.DirFS(c.dir)); err != nil {
			t.Fatal(err)
		}
	})
	return image
}

// copyOf returns copies of the directories a, b and c in image.
func copyOf(t *testing.T, image string) []string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(image)); err != nil {
		t.Fatal(err)
	}
	return []string{filepath.Join(dir, "a"), filepath.Join(dir, "b"), filepath.Join(dir, "c")}
}

// recoverNumbered recovers from dirs. It returns the number of files that the result has.
// They must be numbered from 1 without a gap.
func recoverNumbered(t *testing.T, dirs []string, lost ...string) (files int, r *restore.Recovery, err error) {
	t.Helper()
	into := filepath.Join(t.TempDir(), "new")
	defer os.RemoveAll(into)
	if r, err = restore.RecoverAll(t.Context(), dirs, into, lost); err != nil {
		return 0, r, err
	}
	db, err := checkpoint.Open(filepath.Join(into, datadir.StateFile), checkpoint.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	st, err := state.LoadRecords(nil, db.Meta().Index, db.Load)
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]string{}
	st.Each("/k/**", func(e *store.Event) { values[e.Path()] = string(e.Value()) })
	for i := 1; i <= len(values); i++ {
		if got := values[fmt.Sprint("/k/", i)]; got != numberedValue(i) {
			t.Fatalf("file %d of %d is %q", i, len(values), got)
		}
	}
	return len(values), r, nil
}

// A dirHarm damages a data directory.
type dirHarm func(t *testing.T, dir string)

func inWrite(i int) dirHarm {
	return func(t *testing.T, dir string) { flipText(t, numberedValue(i), segmentsIn(dir)...) }
}

func without(name string) dirHarm {
	return func(t *testing.T, dir string) {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
}

func withoutNewestSegment(t *testing.T, dir string) {
	without(slices.Max(segmentsIn(dir)))(t, "")
}

func withoutOldestSegment(t *testing.T, dir string) {
	without(slices.Min(segmentsIn(dir)))(t, "")
}

func withoutSegments(t *testing.T, dir string) {
	for _, name := range segmentsIn(dir) {
		without(name)(t, "")
	}
}

func inState(t *testing.T, dir string) { flip(t, filepath.Join(dir, datadir.StateFile), 0) }

func intact(*testing.T, string) {}

// asOldCopy makes a directory lack the last run that the other nodes have met.
func asOldCopy(t *testing.T, dir string) {
	runs, err := datadir.OpenRunTracker(filepath.Join(dir, "..", "b"))
	if err == nil {
		err = runs.Update(func(r *datadir.RunRecords) {
			met := r.Peers[1]
			met.Run++
			r.Peers[1] = met
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// markUnusable marks a directory as a node does when its leader shows that it has lost entries.
func markUnusable(t *testing.T, dir string) {
	runs, err := datadir.OpenRunTracker(dir)
	if err == nil {
		err = runs.Update(func(r *datadir.RunRecords) { r.Lost = "it has lost entries" })
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestRecoverDamagedDirectories(t *testing.T) {
	t.Parallel()
	image := crashedCluster(t)
	for _, c := range []struct {
		name    string
		harms   []dirHarm // of a, b and c; only these directories are named
		lost    string
		files   int
		refusal string
	}{
		{name: "a write in each log", harms: []dirHarm{inWrite(2), inWrite(5), inWrite(8)}, files: crashWrites},
		{name: "two logs", harms: []dirHarm{inWrite(5), inWrite(6)}, files: crashWrites},
		{name: "a checkpoint and two logs", harms: []dirHarm{inWrite(9), inState, inWrite(9)}, files: crashWrites},
		{name: "all checkpoints", harms: []dirHarm{inState, without(datadir.StateFile), inState}, files: crashWrites},
		{name: "one good copy, in a checkpoint", harms: []dirHarm{inWrite(2), withoutSegments, inWrite(2)}, files: crashWrites},
		{name: "one end", harms: []dirHarm{inWrite(crashWrites), inWrite(5), inWrite(8)}, files: crashWrites},
		{name: "two ends", harms: []dirHarm{withoutNewestSegment, inWrite(crashWrites), intact}, refusal: "--lost a,b"},
		{name: "two ends, given up", harms: []dirHarm{withoutNewestSegment, inWrite(crashWrites), intact}, lost: "a b", files: crashWrites},
		{name: "two ends in doubt", harms: []dirHarm{withoutOldestSegment, withoutOldestSegment, intact}, refusal: "--lost a,b"},
		{name: "no good copy", harms: []dirHarm{inWrite(9), inWrite(9), inWrite(9)}, refusal: "--lost a,b,c"},
		{name: "no good copy, given up", harms: []dirHarm{inWrite(9), inWrite(9), inWrite(9)}, lost: "a b c", files: 8},
		{name: "no log", harms: []dirHarm{without(datadir.LogDir), withoutSegments}, lost: "c", refusal: "--lost a,b,c"},
		{name: "no log, given up", harms: []dirHarm{without(datadir.LogDir), withoutSegments}, lost: "a b c", files: 3},
		{name: "no write at all", harms: []dirHarm{withoutSegments}, lost: "b c", refusal: "first writes: name the directories of other nodes"},
		{name: "an old copy", harms: []dirHarm{asOldCopy, inWrite(5)}, refusal: "--lost a"},
		{name: "a node knows that it has lost entries", harms: []dirHarm{markUnusable, intact}, refusal: "--lost a"},
		{name: "a node is not named", harms: []dirHarm{inState}, lost: "b", refusal: "c may have later writes"},
		{name: "a majority starts", harms: []dirHarm{inWrite(5), inWrite(2), intact}, refusal: "b, c are a majority"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dirs := copyOf(t, image)[:len(c.harms)]
			for i, harm := range c.harms {
				harm(t, dirs[i])
			}
			files, r, err := recoverNumbered(t, dirs, strings.Fields(c.lost)...)
			if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) || files != c.files {
				t.Fatalf("%d files, %v; want %d, %q", files, err, c.files, c.refusal)
			}
			if len(r.Warnings) == 0 || err == nil && r.Complete != (c.lost == "") {
				t.Errorf("complete: %t; warnings: %q", r.Complete, r.Warnings)
			}
		})
	}
}

// A node remembers the runs of replaced peers, but their directories can't help.
func TestRecoverAsksForNoFormerMember(t *testing.T) {
	t.Parallel()
	dirs := copyOf(t, crashedCluster(t))
	for _, dir := range dirs {
		inWrite(9)(t, dir)
	}
	runs, err := datadir.OpenRunTracker(dirs[0])
	if err == nil {
		err = runs.Update(func(r *datadir.RunRecords) { r.Peers[4] = r.Peers[3] })
	}
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = recoverNumbered(t, dirs)
	if err == nil || !strings.Contains(err.Error(), "later writes: restore a backup") {
		t.Errorf("got %v", err)
	}
}

// Clusters whose nodes have the same names have the same bootstrap id.
func TestRecoverRefusesTwoClusters(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	dirs := []string{filepath.Join(crashedCluster(t), "a"), filepath.Join(crashedCluster(t), "b")}
	if _, err := restore.RecoverAll(t.Context(), dirs, "", nil); err == nil || !strings.Contains(err.Error(), "different clusters") {
		t.Errorf("got %v", err)
	}
}

// TestRecoverIsExactOrRefuses damages two or three directories at random.
func TestRecoverIsExactOrRefuses(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	image := crashedCluster(t)
	seeds := 10
	if need.AtLeast(need.Long) {
		seeds = 500
	}
	exact := 0
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(uint64(seed), 5))
			dirs := copyOf(t, image)
			for _, i := range rng.Perm(3)[rng.IntN(2):] {
				for range 1 + rng.IntN(3) {
					harmAtRandom(t, rng, dirs[i])
				}
			}
			files, r, err := recoverNumbered(t, dirs)
			switch {
			case err == nil && files == crashWrites:
				exact++
			case err == nil:
				t.Errorf("%d files, with the warnings %q", files, r.Warnings)
			case !strings.Contains(err.Error(), "--lost"):
				t.Errorf("the error names no remedy: %v", err)
			}
		})
	}
	t.Logf("%d of %d recoveries were exact", exact, seeds)
	if exact < seeds/10 {
		t.Error("too many were refused")
	}
}

// harmAtRandom damages a segment or the checkpoint. It never zeroes the last sector with
// data, which would look like a power cut.
func harmAtRandom(t *testing.T, rng *rand.Rand, dir string) {
	names := append(segmentsIn(dir), filepath.Join(dir, datadir.StateFile))
	name := names[rng.IntN(len(names))]
	b, _ := os.ReadFile(name) // it may be deleted already
	used := len(bytes.TrimRight(b, "\x00"))
	if used == 0 {
		return
	}
	switch at := rng.IntN(used); rng.IntN(10) {
	case 0:
		without(name)(t, "")
		return
	case 1:
		b = b[:at*rng.IntN(2)]
	case 2, 3, 4:
		clear(b[at&^511 : min(at&^511+512<<rng.IntN(4), (used-1)&^511)])
	default:
		b[at] ^= 1 << rng.IntN(8)
	}
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
}
