package restore_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/mishap"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/server/restore"
)

// ledger is an archive, and the writes that it has recorded. Write i has created /k/i.
type ledger struct {
	dir   string
	revs  []int64
	times []time.Time
}

// newLedger returns an archive with three backups and three change files. The history in a
// backup is too short to replace a change file.
func newLedger(t *testing.T) *ledger {
	l := &ledger{dir: t.TempDir()}
	doozertest.Run(t, doozertest.Options{Configure: func(c *boot.Config) { c.History = 2 }}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		stop := startArchiver(t, &archive.Archiver{DB: db, Dir: l.dir, Every: 30 * time.Second})
		for i := range 24 {
			rev, err := db.Set(t.Context(), fmt.Sprint("/k/", i), fmt.Append(nil, i))
			must(t, err)
			l.revs = append(l.revs, rev)
			l.times = append(l.times, time.Now())
			time.Sleep(3210 * time.Millisecond)
		}
		must(t, stop())
	})
	return l
}

// restore restores a rev from dir, and checks that the result has exactly the writes up to the
// rev that it reports.
func (l *ledger) restore(t *testing.T, dir string, rev int64) (*restore.Result, error) {
	into := t.TempDir()
	r, err := restore.FromBackup(t.Context(), restore.Options{From: dir, DataDir: into, Rev: rev, Copy: true, SameRevs: true})
	if err != nil {
		return nil, err
	}
	values := filesOf(t, into, "/k/**")
	for i, rev := range l.revs {
		has := values[fmt.Sprint("/k/", i)] == fmt.Sprint(i)
		if has != (rev <= r.Rev) {
			t.Errorf("the restore of rev %d has the write of rev %d: %t", r.Rev, rev, has)
		}
	}
	return r, nil
}

// checkVerdicts compares what verify and restore say about dir with the writes that remain.
func (l *ledger) checkVerdicts(t *testing.T, rng *rand.Rand, dir string) (verdict string) {
	last := slices.Max(l.revs)
	marked := len(filesIn(dir, "*.mark")) > 0 // otherwise nothing shows that there was more
	r, err := l.restore(t, dir, 0)
	if err == nil && r.Rev < last && marked && r.Warnings == nil {
		t.Errorf("restore silently ends at rev %d of %d", r.Rev, last)
	}
	a, err := restore.VerifyArchive(dir)
	if err != nil {
		return "refused"
	}
	for _, span := range a.Ranges {
		for _, rev := range []int64{span.From + rng.Int64N(span.To-span.From+1), span.To} {
			if r, err := l.restore(t, dir, rev); err != nil || r.Rev != rev {
				t.Errorf("verify promises rev %d, but its restore gives %+v, %v", rev, r, err)
			}
		}
		if i := slices.Index(l.revs, span.To+1); i >= 0 && l.times[i].Before(span.Until) {
			t.Errorf("verify promises %v, but lacks the write of %v", span, l.times[i])
		}
	}
	if a.Warnings != nil {
		return "incomplete"
	}
	if len(a.Ranges) != 1 || marked && a.Ranges[0].To != last {
		t.Errorf("the archive counts as whole with %v; the last rev was %d", a.Ranges, last)
	}
	return "whole"
}

// TestVerifyVerdicts damages, removes or swaps each pair of files.
func TestVerifyVerdicts(t *testing.T) {
	t.Parallel()
	seed := need.Seed()
	rng := rand.New(rand.NewPCG(seed, 0))
	l := newLedger(t)
	changes := filesIn(l.dir, "*.changes")
	for missing, want := range map[string]string{"nothing": "whole", changes[0]: "incomplete", changes[2]: "incomplete"} {
		if got := l.checkVerdicts(t, rand.New(rand.NewPCG(seed, 1)), without(t, l.dir, filepath.Base(missing))); got != want {
			t.Errorf("without %s, the archive is %s, want %s", missing, got, want)
		}
	}
	dir := without(t, l.dir, filepath.Base(changes[2]))
	must(t, os.Truncate(filesIn(dir, "*.mark")[0], 20))
	if got := l.checkVerdicts(t, rng, dir); got != "incomplete" {
		t.Errorf("with a damaged mark, the archive is %s", got)
	}

	rounds := 1
	if need.AtLeast(need.Long) {
		rounds = 25
	}
	verdicts := map[string]int{}
	for range rounds {
		for i := range filesIn(l.dir, "*") {
			for j := range i {
				t.Run(fmt.Sprint(i, "+", j), func(t *testing.T) {
					dir := merged(t, l.dir)
					files := filesIn(dir, "*")
					mishap.Strike(t, rng, files[i], files[j])
					verdicts[l.checkVerdicts(t, rng, dir)]++
				})
			}
		}
	}
	t.Logf("seed %d: %v", seed, verdicts)
}
