package store

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// layout says where the files of a large deletion are, and how they are written and deleted.
type layout struct {
	name  string
	path  func(i int) string
	batch int // changes in a transaction
	// mixed gives the files different sizes and numbers of versions, and spares some.
	mixed bool
}

var layouts = []layout{
	{"flat", func(i int) string { return fmt.Sprintf("/data/%07d", i) }, 25_000, false},
	{"batches", func(i int) string { return fmt.Sprintf("/data/%07d", i) }, 128, false},
	{"scattered", func(i int) string { return "/data/" + randomID(i) }, 128, false},
	{"directories", func(i int) string { return fmt.Sprintf("/data/%04d/%07d", i/1000, i) }, 128, false},
	{"hosts", func(i int) string { return fmt.Sprintf("/data/%07d/conf", i) }, 128, false},
	{"mixed", func(i int) string { return fmt.Sprintf("/data/%d/%d/%s", i%3, i%7/5*i%50, randomID(i)) }, 128, true},
}

// deleteMany writes n files and deletes them, within one second of log time.
func (r *rig) deleteMany(l layout, n int) {
	rnd := rand.New(rand.NewPCG(uint64(n), 6))
	var ops []Op
	flush := func() {
		if len(ops) > 0 {
			r.now -= 1e9 // apply adds it
			if res, _ := r.apply(Command{Kind: Write, Author: "10.0.0.1:1234", Ops: ops}); res.Err != nil {
				r.t.Fatal(res.Err)
			}
		}
		ops = ops[:0]
	}
	each := func(percent int, op func(path string) Op) {
		for i := range n {
			if !l.mixed || rnd.IntN(100) < percent {
				ops = append(ops, op(l.path(i)))
			}
			if len(ops) == min(l.batch, n/10) {
				flush()
			}
		}
		flush()
	}
	value := make([]byte, 2048)
	write := func(path string) Op {
		if l.mixed {
			return Op{Path: path, Value: value[:rnd.IntN(2<<rnd.IntN(11))]}
		}
		return Op{Path: path, Value: value[:256]}
	}
	each(100, write)
	if l.mixed {
		each(30, write)
		each(30, write)
	}
	each(90, del)
	if l.mixed {
		each(5, write)
	}
}

// TestLargeDeletionIsFrozen is like TestLevel4IsFrozen, for writes that drop thousands of changes.
// The hashes are those of version 0.1.0.
func TestLargeDeletionIsFrozen(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "the store has no goroutines")
	want := map[string]uint64{
		"flat":        0xb684b24abfcff70b,
		"batches":     0xf70a87f0bba53b4f,
		"scattered":   0x9051c7a3b509d4a7,
		"directories": 0xe5cd9db2a275f895,
		"hosts":       0x126408725b66d8c5,
		"mixed":       0xa96775264a45c058,
	}
	for _, l := range layouts {
		sum := xxhash.New()
		for _, c := range []Config{{HistoryBytes: 600_000}, {HistoryBytes: 600_000, History: 16}} {
			r := newLevel4Rig(t, c)
			disk := records{}
			check := func() {
				save(t, r.s, disk)
				for _, key := range disk.keys() {
					sum.WriteString(key + disk[key])
				}
			}
			for round := range 2 { // the second finds portions that are already ranked
				r.must("/setting=" + fmt.Sprint(round))
				r.deleteMany(l, 2000-300*round)
				check()
				r.now += 2 * peakPeriod
				r.must("/tick=1")
				check()
				checkInvariants(t, r.s)
			}
			r.configure(Config{HistoryBytes: 100_000})
			r.system(ForgetFile, "/data")
			check()
			checkInvariants(t, r.s)
		}
		if got := sum.Sum64(); got != want[l.name] {
			t.Errorf("%s: the records have the hash %#x, want %#x", l.name, got, want[l.name])
		}
	}
}

// BenchmarkAfterLargeDeletion measures the write that takes back the room which the history has
// borrowed for the deletion of 600,000 files.
func BenchmarkAfterLargeDeletion(b *testing.B) {
	for _, l := range layouts {
		b.Run(l.name, func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				r := newLevel4Rig(b, Config{})
				r.deleteMany(l, 600_000)
				r.s.Capture()
				r.now += 2 * peakPeriod
				runtime.GC()
				b.StartTimer()
				report := measureCPU(b)
				r.must("/tick=1")
				report()
			}
		})
	}
}
