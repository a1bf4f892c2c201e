package wal_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/consensus/wal/faultfs"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// The log and its twin have the same content after random operations and restarts.
func TestTwin(t *testing.T) {
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 1))
		o := small(faultfs.New())
		o.Foreground = seed%2 == 0
		o.CacheBytes = int64(1 + rng.IntN(8000))
		l := open(t, o)
		m := &model{}
		for i := range 150 {
			if _, err := step(rng, l, m); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, i, err)
			}
			if i%10 == 0 || rng.IntN(10) == 0 {
				same(t, l, m)
			}
			sameReads(t, rng, l, m)
			if rng.IntN(15) == 0 {
				must(t, l.Close())
				l = open(t, o)
				same(t, l, m)
			}
			if t.Failed() {
				t.Fatalf("seed %d, step %d", seed, i)
			}
		}
		must(t, l.Close())
	}
}

// This is TestTwin on the real file system.
func TestTwinOnDisk(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 7))
	o := small(nil)
	o.Dir = t.TempDir() + "/a/b"
	o.Foreground = false
	l := open(t, o)
	m := &model{}
	for range 200 {
		if _, err := step(rng, l, m); err != nil {
			t.Fatal(err)
		}
		if rng.IntN(20) == 0 {
			must(t, l.Close())
			l = open(t, o)
			same(t, l, m)
		}
		sameReads(t, rng, l, m)
	}
	same(t, l, m)
}

// The power is cut before each operation of random histories. The log must then be
// in the state after the last durable step, or after a later step that was started.
func TestPowerCutAtEveryOperation(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	for seed := range need.Size[uint64](1, 12) {
		for cut := 0; ; cut++ {
			fs := faultfs.New()
			fs.SetFault(faultfs.CutAfter(cut))
			possible, finished := history(t, fs, seed)
			if finished {
				break
			}
			for crash := range uint64(3) {
				rng := rand.New(rand.NewPCG(seed<<32|uint64(cut), crash))
				checkRecovery(t, fs.CrashClone(rng), rng, possible)
				if t.Failed() {
					t.Fatalf("seed %d, cut after %d operations, crash %d", seed, cut, crash)
				}
			}
		}
	}
}

// The power is cut before each operation, on a disk that tears sectors, contrary to
// the assumptions in doc.go. Open may then report damage, because the data does not
// look like a torn write. But it must never return a state that was not possible,
// and most logs must open.
func TestPowerCutThatTearsSectors(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	found := 0
	refused := 0
	seeds := uint64(2)
	if need.AtLeast(need.Long) {
		seeds = 200
	}
	for seed := range seeds {
		for cut := 0; ; cut++ {
			fs := faultfs.New()
			fs.SetFault(faultfs.CutAfter(cut))
			possible, finished := history(t, fs, seed)
			if finished {
				break
			}
			for crash := range uint64(3) {
				rng := rand.New(rand.NewPCG(seed<<32|uint64(cut), crash))
				torn := fs.TornClone(rng, 2)
				l, err := wal.Open(small(torn))
				if err != nil {
					refused++
					if damage, ok := errors.AsType[*wal.CorruptError](err); !ok || damage.Segment == "" {
						t.Fatalf("seed %d, cut %d, crash %d: %v", seed, cut, crash, err)
					}
					continue
				}
				found++
				if m := content(t, l).String(); !slices.Contains(possible, m) {
					t.Fatalf("seed %d, cut %d, crash %d: found\n%s\npossible\n%q", seed, cut, crash, m, possible)
				}
				must(t, l.Close())
			}
		}
	}
	t.Logf("%d logs found, %d refused", found, refused)
	if found < refused {
		t.Errorf("%d refused, %d found", refused, found)
	}
}

// history makes random changes until the power is cut or all steps are done. It
// returns all states that the log may have afterwards.
func history(t *testing.T, fs *faultfs.MemFS, seed uint64) (possible []string, finished bool) {
	rng := rand.New(rand.NewPCG(seed, 2))
	m := &model{}
	possible = []string{m.String()}
	l, err := wal.Open(small(fs))
	for range 25 {
		if err != nil {
			return possible, false
		}
		if rng.IntN(12) == 0 {
			if err = l.Close(); err == nil {
				possible = []string{m.String()}
				l, err = wal.Open(small(fs))
			}
			continue
		}
		m = m.clone()
		var durable bool
		durable, err = step(rng, l, m)
		if durable && err == nil {
			possible = nil
		}
		possible = append(possible, m.String())
	}
	if err != nil {
		return possible, false
	}
	return possible, l.Close() == nil
}

// checkRecovery opens the log after a crash, with a second crash during recovery.
// It checks that the log is in one of the possible states and accepts changes.
func checkRecovery(t *testing.T, fs *faultfs.MemFS, rng *rand.Rand, possible []string) {
	t.Helper()
	fs.SetFault(faultfs.CutAfter(rng.IntN(6)))
	if l, err := wal.Open(small(fs)); err == nil {
		fs.SetFault(nil)
		l.Close()
	} else {
		fs = fs.CrashClone(rng)
	}
	l, err := wal.Open(small(fs))
	if err != nil {
		t.Errorf("open after a crash: %v", err)
		return
	}
	defer l.Close()
	m := content(t, l)
	found := false
	for _, p := range possible {
		found = found || p == m.String()
	}
	if !found {
		t.Errorf("found\n%s\npossible\n%q", m, possible)
		return
	}
	for range 5 {
		if _, err := step(rng, l, m); err != nil {
			t.Error(err)
		}
	}
	must(t, l.Close())
	l = open(t, small(fs))
	same(t, l, m)
	must(t, l.Close())
}
