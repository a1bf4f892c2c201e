package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

func newLevel4Rig(t testing.TB, c Config) *rig {
	r := &rig{t: t, s: NewAt(4)}
	r.configure(c)
	return r
}

// fillAndDelete writes n files of 10 kB to dir, and deletes them in one transaction. It returns
// the rev before that.
func (r *rig) fillAndDelete(dir string, n int) (rev int64) {
	var deletions []string
	for i := range n {
		rev = r.must(fmt.Sprint(dir, "/", i, "=", strings.Repeat("v", 10_000)))
		deletions = append(deletions, fmt.Sprint("-", dir, "/", i))
	}
	r.must(deletions...)
	return rev
}

// TestLargeDeletion deletes five times what the history holds. That can be undone for a minute,
// unless new files need the room, and it takes nothing from a setting.
func TestLargeDeletion(t *testing.T) {
	const historyBytes = 200_000
	for _, row := range []struct {
		name   string
		then   func(r *rig)
		undoes bool
	}{
		{"nothing", func(*rig) {}, true},
		{"a minute of writes", func(r *rig) {
			for range 59 {
				r.must("/counter=1")
			}
		}, true},
		{"two minutes of writes", func(r *rig) {
			for range 120 {
				r.must("/counter=1")
			}
		}, false},
		{"new files", func(r *rig) { r.must("/new=" + strings.Repeat("v", 900_000)) }, false},
	} {
		for second := int64(0); second < 60; second += 7 {
			r := newLevel4Rig(t, Config{HistoryBytes: historyBytes, Size: 1_200_000})
			r.now += second * 1e9
			good := r.must("/setting=good")
			r.must("/setting=bad")
			full := r.fillAndDelete("/big", 100)
			r.must("/next=1")
			row.then(r)
			_, err := r.s.Find(mustGlob(t, "/big/**"), &Scan{Rev: full}, func(*Event) bool { return true })
			if (err == nil) != row.undoes {
				t.Fatalf("after %s, from second %d: reading the deleted files: %v", row.name, second, err)
			}
			if _, err := r.s.Get("/setting", good); err != nil {
				t.Fatalf("after %s: the setting: %v", row.name, err)
			}
			if total := r.s.Size() + r.s.HistoryBytes(); total > 1_200_000+historyBytes {
				t.Fatalf("after %s: the store holds %d bytes", row.name, total)
			}
		}
	}
}

// TestManyDeletions deletes twice what the history holds, one file at a time.
func TestManyDeletions(t *testing.T) {
	r := newLevel4Rig(t, Config{HistoryBytes: 200_000})
	var full int64
	for i := range 40 {
		full = r.must(fmt.Sprint("/big/", i, "=", strings.Repeat("v", 10_000)))
	}
	for i := range 40 {
		r.must(fmt.Sprint("-/big/", i))
	}
	if oldest := r.s.Reach(mustGlob(t, "/big/**")).Oldest; oldest > full {
		t.Errorf("the files reach to %d, want %d", oldest, full)
	}
}

// TestQueueStaysWithinLimit checks that a busy queue borrows only the room of one item.
func TestQueueStaysWithinLimit(t *testing.T) {
	r := newLevel4Rig(t, Config{HistoryBytes: 200_000})
	for i := range 50 {
		r.fillAndDelete(fmt.Sprint("/queue/", i), 1)
		if r.s.HistoryBytes() > 200_000+12_000 {
			t.Fatalf("the history has %d bytes", r.s.HistoryBytes())
		}
	}
}

// TestHugeLastRev rewrites more than the history holds. The rev stays, and so does the older half.
func TestHugeLastRev(t *testing.T) {
	r := newLevel4Rig(t, Config{HistoryBytes: 10_000})
	good := r.must("/setting=good")
	r.must("/setting=bad")
	large := "/large=" + strings.Repeat("v", 50_000)
	before := r.must(large)
	r.must(large)
	for path, rev := range map[string]int64{"/setting": good, "/large": before} {
		if _, err := r.s.Get(path, rev); err != nil {
			t.Errorf("%s at %d: %v", path, rev, err)
		}
	}
}

func TestDirectoriesCountTowardLimits(t *testing.T) {
	deep := strings.Repeat("/d", 30) + "=1"
	for level, fits := range map[int]bool{3: true, 4: false} {
		r := &rig{t: t, s: NewAt(level)}
		r.configure(Config{Size: 10 * minFileSize})
		if res, _ := r.write(deep); (res.Err == nil) != fits {
			t.Errorf("level %d: a file below 29 directories: %v", level, res.Err)
		}
		checkInvariants(t, r.s)
	}

	// A store that the raise has made full can still shrink, and move files.
	r := newLevel3Rig(t, Config{Size: 10 * minFileSize})
	r.must(deep, "/a/x=1")
	want := r.s.Size() + r.s.Uncounted("/")
	r.system(LevelFile, "4")
	if r.s.Size() != want {
		t.Errorf("the size after the raise is %d, want %d", r.s.Size(), want)
	}
	r.must("-/a/x", "/b/c/x=1")
	if res, _ := r.write("-/b/c/x", strings.Repeat("/e", 600)+"=1"); !errors.Is(res.Err, ErrTooLarge) {
		t.Errorf("a move to more directories than the reserve holds: %v, want TooLarge", res.Err)
	}

	// So can a directory whose files alone exceed its limit and the reserve.
	r = newLevel4Rig(t, Config{Size: 1 << 30})
	r.must("/q/ready/1=", "/q/body="+strings.Repeat("v", 2*minReserve))
	r.system(LimitsFile, "/q 1KiB")
	r.must("-/q/ready/1", "/q/running/1=")
}

// liveHeap returns the bytes of all reachable objects.
func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestHeapStaysWithinLimits writes and deletes files of random shapes, in a store that is often
// full. Its live heap must stay below the two limits plus a quarter.
func TestHeapStaysWithinLimits(t *testing.T) {
	need.NoRace(t, "the store has no goroutines")
	const size, historyBytes = 4 << 20, 4 << 20
	seeds := 1
	if need.AtLeast(need.Long) {
		seeds = 60
	}
	var highest int64
	for seed := range uint64(seeds) {
		rnd := rand.New(rand.NewPCG(seed, 7))
		empty := liveHeap()
		r := newLevel4Rig(t, Config{Size: size, HistoryBytes: historyBytes, History: 1 << 20})
		for round := range need.Size(4, 16) {
			what := writeShape(r, rnd, fmt.Sprint("/round", round))
			r.s.Capture()
			held := liveHeap() - empty
			highest = max(highest, held)
			if held > (size+historyBytes)*5/4 {
				t.Fatalf("seed %d: %s after %s; files %s, history %s", seed, SizeText(held), what, SizeText(r.s.Size()), SizeText(r.s.HistoryBytes()))
			}
		}
		checkInvariants(t, r.s)
	}
	t.Logf("the highest heap was %d %% of the limits", highest*100/(size+historyBytes))
}

// writeShape writes files of one random shape below top, and returns its description.
func writeShape(r *rig, rnd *rand.Rand, top string) string {
	depth := pick(rnd, []int{0, 0, 1, 4, 30, 300})
	name := strings.Repeat("n", pick(rnd, []int{1, 1, 10, 250}))
	depth = min(depth, 3700/(len(name)+1))
	value := make([]byte, pick(rnd, []int{0, 100, 800, 1025, 33_000}))
	message := strings.Repeat("m", pick(rnd, []int{0, 0, 200, 4000}))
	names := pick(rnd, []int{1, 50, 1 << 30}) // of different files
	life := pick(rnd, []int{0, 0, 100, -1})   // the number of writes until a file is deleted
	path := func(i int) string { return fmt.Sprint(top, "/", i%names, strings.Repeat("/"+name, depth)) }
	do := func(op Op) *Error {
		res, _ := r.apply(Command{Kind: Write, Message: message, Ops: []Op{op}})
		return res.Err
	}
	writes := min(20_000, 12<<20/(200+len(value)+len(message)+depth*(dirOverhead+len(path(0))/2)))
	for i := range writes {
		if err := do(Op{Path: path(i), Value: value}); err != nil {
			// The store is full. Make room in one of the rounds.
			var ops []Op
			r.s.Each(fmt.Sprint("/round", rnd.IntN(16), "/**"), func(e *Event) { ops = append(ops, del(e.path)) })
			r.apply(Command{Kind: Write, Ops: ops})
		}
		if life >= 0 && i >= life {
			do(del(path(i - life))) // fails if the write did
		}
	}
	return fmt.Sprintf("%d names, depth %d with %d bytes each, values of %d, messages of %d, life %d",
		names, depth, len(name), len(value), len(message), life)
}
