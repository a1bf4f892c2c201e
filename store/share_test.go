package store

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// workload writes to a store whose limits are the defaults divided by scale. It divides the size
// of each load by scale too.
type workload struct {
	*rig
	scale int
	rand  *rand.Rand
}

const day = 24 * 3600e9

var smallValue = make([]byte, 100)

func set(path string) Op { return Op{Path: path, Value: smallValue} }
func del(path string) Op { return Op{Path: path, Del: true} }

func (w *workload) do(ops ...Op) int64 {
	res, _ := w.apply(Command{Kind: Write, Ops: ops, Author: "me"})
	if res.Err != nil {
		w.t.Fatal(res.Err)
	}
	return res.Rev
}

func (w *workload) repeat(n int, f func(i int)) {
	for i := range n / w.scale {
		f(i)
	}
}

// churn creates half a million files, and deletes each when it has life successors.
func (w *workload) churn(life int, name func(i int) string) {
	life /= w.scale
	w.repeat(500_000, func(i int) {
		w.do(set(name(i)))
		if i >= life {
			w.do(del(name(i - life)))
		}
	})
}

// deploy does op for 50,000 files of dir in one transaction.
func (w *workload) deploy(dir string, op func(string) Op) {
	var ops []Op
	w.repeat(50_000, func(i int) { ops = append(ops, op(dir+"/f"+strconv.Itoa(i))) })
	w.do(ops...)
}

func (w *workload) large(path string) Op { return Op{Path: path, Value: make([]byte, 1<<20/w.scale)} }

// randomID returns a name that has no order.
func randomID(i int) string { return strconv.FormatUint(uint64(i+1)*0x9E3779B97F4A7C15, 36) }

// loads fill the history beside a setting in dir.
var loads = []struct {
	name, dir string
	run       func(w *workload)
}{
	{"counter", "/app", func(w *workload) { w.repeat(1e6, func(int) { w.do(set("/app/counter")) }) }},
	{"another team", "/prod", func(w *workload) {
		w.repeat(1e6, func(i int) { w.do(set(fmt.Sprint("/prod/team-b/c", i%100))) })
	}},
	{"etcd leases and events", "/etcd/registry", func(w *workload) {
		w.repeat(350_000, func(i int) {
			w.do(set(fmt.Sprint("/etcd/registry/leases/node", i%50)))
			w.do(set("/etcd/registry/events/default/" + randomID(i)))
			if old := i - 2000/w.scale; old >= 0 {
				w.do(del("/etcd/registry/events/default/" + randomID(old)))
			}
		})
	}},
	{"locks", "", func(w *workload) { w.churn(0, func(i int) string { return "/lock/x/" + randomID(i) }) }},
	{"sessions", "", func(w *workload) { w.churn(5000, func(i int) string { return "/session/" + randomID(i) }) }},
	{"top-level jobs", "", func(w *workload) { w.churn(500, func(i int) string { return fmt.Sprint("/job-", i) }) }},
	{"jobs", "/app", func(w *workload) { w.churn(500, func(i int) string { return "/app/" + randomID(i) }) }},
	{"directories of jobs", "/app", func(w *workload) {
		w.churn(500, func(i int) string { return fmt.Sprint("/app/job-", i, "/a/b/c") })
	}},
	{"large file and counter", "/app", func(w *workload) {
		w.repeat(1e6, func(i int) {
			w.do(set("/app/counter"))
			if i%(200/w.scale) == 0 {
				w.do(w.large("/app/blob"))
			}
		})
	}},
	{"deploys", "/app", func(w *workload) {
		for range 40 {
			w.deploy("/app/site", set)
		}
	}},
	{"deploys to new names", "/app", func(w *workload) {
		for i := range 20 {
			w.now += day
			w.deploy(fmt.Sprint("/app/release-", i), set)
			if i > 0 {
				w.deploy(fmt.Sprint("/app/release-", i-1), del)
			}
		}
	}},
	{"files at random", "/app", func(w *workload) {
		w.repeat(1e6, func(int) { w.do(set(fmt.Sprint("/app/kv/", w.rand.IntN(100_000/w.scale)))) })
	}},
	{"deleted releases", "", func(w *workload) {
		for i := range 24 {
			w.now += day
			var deletions []Op
			for k := range 40 {
				path := fmt.Sprint("/release-", i, "/", k)
				w.do(w.large(path))
				deletions = append(deletions, del(path))
			}
			w.do(deletions...)
		}
	}},
	{"new directories", "/app", func(w *workload) {
		w.repeat(300_000, func(i int) { w.do(set(fmt.Sprint("/app/user-", i, "/name"))) })
	}},
	{"two counters in one transaction", "/app", func(w *workload) {
		w.repeat(500_000, func(int) { w.do(set("/app/a"), set("/app/b")) })
	}},
}

// TestQuietSettingKeepsItsUndo changes a setting twice, and then runs each load beside it. The long
// tier has the default limits, and logs what level 3 would have kept.
func TestQuietSettingKeepsItsUndo(t *testing.T) {
	need.NoRace(t, "the store has no goroutines")
	scale, levels := 100, []int{4}
	if need.AtLeast(need.Long) {
		scale, levels = 1, []int{3, 4}
	}
	for _, load := range need.Size(loads[:3], loads) {
		for _, level := range levels {
			t.Run(fmt.Sprint(load.name, " at level ", level), func(t *testing.T) {
				w := &workload{&rig{t: t, s: NewAt(level)}, scale, rand.New(rand.NewPCG(1, 1))}
				w.configure(Config{History: DefaultHistory / int64(scale), HistoryBytes: DefaultHistoryBytes / int64(scale)})
				good := map[string]int64{}
				for _, name := range []string{"/setting", "/quiet/setting", "/deleted"} {
					good[name] = w.must(load.dir + name + "=good")
					w.must(load.dir + name + "=bad")
					w.must(load.dir + name + "=worse")
				}
				w.must("-" + load.dir + "/deleted")
				load.run(w)
				logReach(t, w.s, load.dir)
				if level < 4 {
					return
				}
				if w.s.Oldest() <= good["/deleted"] {
					t.Errorf("the history reaches to %d, so it is not full", w.s.Oldest())
				}
				w.checkUndo(load.dir+"/setting", good["/setting"], 2)
				w.checkUndo(load.dir+"/quiet/**", good["/quiet/setting"], 2)
				w.checkUndo(load.dir+"/deleted", good["/deleted"], 3)
			})
		}
	}
}

// logReach logs for how many revs some paths in dir can be read, and the size of the history.
func logReach(t *testing.T, s *Store, dir string) {
	text := ""
	for _, name := range []string{"/setting", "/quiet/**", "/deleted", "/missing", "/**"} {
		revs := "all"
		if oldest := s.Reach(mustGlob(t, dir+name)).Oldest; oldest > 10 {
			revs = fmt.Sprint(s.Rev() - oldest)
		}
		text += name + ": " + revs + ", "
	}
	t.Log(text + SizeText(s.pastBytes()))
}

// checkUndo reads the one file of glob at rev, counts its later changes, and reverts it.
func (w *workload) checkUndo(glob string, rev int64, changes int) {
	w.t.Helper()
	g := mustGlob(w.t, glob)
	var ops []Op
	_, findErr := w.s.Find(g, &Scan{Rev: rev}, func(e *Event) bool {
		ops = append(ops, Op{Path: e.Path(), Value: e.Value()})
		return true
	})
	logged := 0
	_, logErr := w.s.Events(g, &Span{From: rev + 1}, func(*Event) bool { logged++; return true })
	if findErr != nil || logErr != nil || len(ops) != 1 || logged != changes {
		w.t.Errorf("%s at %d: %d files, %v; %d changes, %v", glob, rev, len(ops), findErr, logged, logErr)
		return
	}
	w.do(ops...)
	if e, _ := w.s.Get(ops[0].Path, 0); string(e.Value()) != "good" {
		w.t.Errorf("%s is %q after the revert", glob, e.Value())
	}
}

// TestRecentHalfStays checks that even the busiest file keeps half of each limit.
func TestRecentHalfStays(t *testing.T) {
	for _, c := range []Config{{History: 100}, {HistoryBytes: 100 * (changeOverhead + eventOverhead + 10)}} {
		r := newLevel4Rig(t, c)
		for i := range 2000 {
			r.must(fmt.Sprint("/quiet/", i%500, "=1"))
		}
		for range 200 {
			r.must("/counter=")
		}
		if revs := r.s.Rev() - r.s.Oldest(); revs < 50 || revs > 100 {
			t.Errorf("with %+v, the tree can be read for %d revs, want 50 to 100", c, revs)
		}
	}
}

// TestFixedNameLeavesNoGap creates and deletes one file again and again. The other names of its
// directory must keep their past.
func TestFixedNameLeavesNoGap(t *testing.T) {
	r := newLevel4Rig(t, Config{History: 20})
	rev := r.must("/app/setting=1")
	for range 100 {
		r.must("/app/leader=me")
		r.must("-/app/leader")
	}
	if _, err := r.s.Get("/app/missing", rev); err.Code != NoEnt {
		t.Errorf("a missing name at %d: %v, want NoEnt", rev, err)
	}
}

func BenchmarkFullHistory(b *testing.B) {
	for _, load := range []struct {
		name  string
		write func(w *workload, i int)
	}{
		{"counter", func(w *workload, _ int) { w.do(set("/app/counter")) }},
		{"1000 files", func(w *workload, i int) { w.do(set("/app/kv/" + strconv.Itoa(i%1000))) }},
		{"100000 files", func(w *workload, _ int) { w.do(set("/app/kv/" + strconv.Itoa(w.rand.IntN(100_000)))) }},
		{"new files", func(w *workload, i int) { w.do(set("/app/kv/" + strconv.Itoa(i))) }},
		{"locks", func(w *workload, i int) { w.do([]func(string) Op{set, del}[i%2]("/lock/x/" + randomID(i/2))) }},
		{"directories", func(w *workload, i int) { w.do([]func(string) Op{set, del}[i%2]("/app/" + randomID(i/2) + "/a/b/c")) }},
	} {
		for _, level := range []int{3, 4} {
			b.Run(fmt.Sprint(load.name, "/level ", level), func(b *testing.B) {
				w := &workload{&rig{t: b, s: NewAt(level)}, 1, rand.New(rand.NewPCG(1, 1))}
				i := 0
				for ; i < 2*DefaultHistory; i++ {
					load.write(w, i)
				}
				for ; b.Loop(); i++ {
					load.write(w, i)
				}
			})
		}
	}
}
