package store

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

var level3Seeds = flag.Uint64("seeds", 0, "number of seeds for TestLevel3; 0 depends on the tier")

func raiseCommand() Command {
	return Command{Kind: System, Ops: []Op{{Path: LevelFile, Value: []byte("3")}}}
}

func newLevel3Rig(t testing.TB, c Config) *rig {
	r := newRig(t)
	r.configure(c)
	r.apply(raiseCommand())
	return r
}

// TestLevel3 compares a store that has a tiny history with its twin, and raises the level at
// a random step. Every answer must be exact or refused, every checkpoint and backup must load,
// and reloading must not change the records of a store.
func TestLevel3(t *testing.T) {
	need.NoRace(t, "the store has no goroutines")
	for seed := range cmp.Or(*level3Seeds, need.Size[uint64](50, 200)) {
		runLevel3(t, seed)
	}
}

var (
	level3Paths = []string{"/a", "/a/x", "/a/x", "/a/y", "/a/d/x", "/a/d", "/ab/x", "/b/x", "/b/y", "/f", "/v/1", "/v/1", "/v/2"}
	level3Globs = []string{"/**", "/a**", "/a/**", "/a/d/**", "/a/x**", "/b/**", "/v/**", "/t1**", "/none/**"}
)

func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }

func runLevel3(t *testing.T, seed uint64) {
	const steps = 50
	defer func() {
		if t.Failed() {
			t.Logf("seed %d", seed)
		}
	}()
	r := rand.New(rand.NewPCG(seed, 3))
	s := New()
	reference := New()
	w := newTwin()
	disk := records{}
	raise := 1 + r.IntN(steps/2)
	var unwritten *Capture
	for i := range steps {
		c := level3Command(r, w, seed)
		if i == raise {
			c = raiseCommand()
		}
		now := int64(i+1) * 1e9
		want := w.apply(now, c)
		for _, s := range []*Store{s, reference} {
			c := c
			c.Conds = slices.Clone(c.Conds)
			_ = s.Prepare(&c) // Apply checks the level too
			if got, _ := s.Apply(1, now, c.Append(nil)); !sameResult(got, want) {
				t.Fatalf("step %d: %+v: got %+v %v, want %+v %v", i, c, got, got.Err, want, want.Err)
			}
		}
		if unwritten != nil {
			s.Uncapture(unwritten)
			unwritten = nil
		}
		compareLevel3(t, r, s, w)
		switch k := r.IntN(16); {
		case k == 0 || i == steps-1:
			save(t, s, disk)
			sameRecords(t, "checkpoint", disk, snapshot(t, reference))
			checkInvariants(t, s)
			var err error
			if s, err = disk.load(1); err != nil {
				t.Fatalf("step %d: %v", i, err)
			}
		case k < 3:
			save(t, s, disk)
		case k == 3:
			unwritten = s.Capture()
		}
	}
	checkRestore(t, r, s, disk)
}

// level3Command returns a random command. Only some seeds have large transactions, because
// the twin is slow with them.
func level3Command(r *rand.Rand, w *twin, seed uint64) Command {
	if w.time == 0 || r.IntN(30) == 0 {
		return Command{Kind: Configure, Config: &Config{
			History: 1 + r.Int64N(16), HistoryBytes: 600 << r.IntN(12), Volatile: pick(r, []string{"/v/*", "/v/*", NoVolatile}), Reserve: 25,
		}}
	}
	c := Command{Kind: Write, Author: pick(r, []string{"busy", "busy", "busy", "busy", "busy", "ann"})}
	add := func(path string) {
		del := w.trees[w.rev()][path] != nil && r.IntN(3) == 0
		c.Ops = append(c.Ops, Op{Path: path, Del: del, Value: make([]byte, pick(r, []int{0, 1, 2, 3, 4, 300, 1100}))})
	}
	for range pick(r, []int{1, 1, 1, 2, 3}) {
		add(pick(r, level3Paths))
	}
	if r.IntN(6) == 0 {
		add(fmt.Sprintf("/t%d/x", r.IntN(30)))
	}
	switch {
	case seed%25_000 == 1 && w.time == 30e9:
		for i := range min(200*seed, 2000) {
			add(fmt.Sprintf("/t%d/y", i))
		}
	case seed%200 == 2 && r.IntN(12) == 0:
		for i := range 300 {
			add(fmt.Sprintf("/t%d/%d", i%3, i))
		}
	case r.IntN(6) == 0:
		dir := cmp.Or(strings.TrimSuffix(pick(r, level3Globs), "/**"), "/")
		c.Conds = []Condition{{Path: dir, Kind: DirUnchanged, Rev: max(0, w.rev()+1-r.Int64N(12))}}
	}
	return c
}

// compareLevel3 compares the reads of a random glob at its oldest rev, at a later one, and
// just before.
func compareLevel3(t *testing.T, r *rand.Rand, s *Store, w *twin) {
	pattern := pick(r, level3Globs)
	g := mustGlob(t, pattern)
	oldest := w.reach(pattern)
	if got := s.Reach(g).Oldest; got != oldest {
		t.Fatalf("at rev %d, %s reaches rev %d, want %d", s.rev, pattern, got, oldest)
	}
	if w.rev() == 0 {
		return
	}
	var got []*Event
	collect := func(e *Event) bool {
		got = append(got, e)
		return true
	}
	if oldest > 1 {
		_, find := s.Find(g, &Scan{Rev: oldest - 1}, collect)
		_, events := s.Events(g, &Span{From: oldest}, collect)
		if find == nil || events == nil || find.Code != TooLate || events.Rev != oldest {
			t.Fatalf("%s before rev %d: %v and %v, want TooLate", pattern, oldest, find, events)
		}
	}
	rev := max(1, oldest+r.Int64N(2)*r.Int64N(w.rev()-oldest+1))
	if dir, ok := strings.CutSuffix(pattern, "/**"); ok {
		dir = cmp.Or(dir, "/")
		compareList(t, r, s, w, dir, rev, isDirIn(w.trees[rev], dir))
		if info, err := s.Stat(dir, rev); err == nil && info.IsDir && int(info.Len) != len(w.entries(dir, rev)) {
			t.Fatalf("%s has %d entries at rev %d, want %q", dir, info.Len, rev, w.entries(dir, rev))
		}
	} else {
		compareFind(t, r, s, w, pattern, rev, "/a/x")
	}

	path := pick(r, level3Paths)
	rev = 1 + r.Int64N(w.rev())
	e, err := s.Get(path, rev)
	refused := err != nil && err.Code == TooLate
	if refused && rev >= w.reach(path) || !refused && !sameEvent(e, w.trees[rev][path]) {
		t.Fatalf("get %s at rev %d: %+v, %v; want %+v", path, rev, e, err, w.trees[rev][path])
	}

	// Before its oldest rev, a log may lack whole revs.
	_, err = s.Events(g, &Span{Thinned: true}, collect)
	seen := map[int64]bool{}
	for _, e := range got {
		seen[e.Rev] = true
	}
	want := slices.DeleteFunc(slices.Clone(w.events), func(e *Event) bool { return !g.Match(e.path) || e.Rev <= oldest && !seen[e.Rev] })
	if err != nil || !slices.EqualFunc(got, want, sameEvent) {
		t.Fatalf("log of %s: %d changes, %v; want %d", pattern, len(got), err, len(want))
	}
}

// checkRestore restores the records of s to a random rev, sometimes without a directory.
func checkRestore(t *testing.T, r *rand.Rand, s *Store, d records) {
	how := Restore{Now: epochZero + 60e9, Rev: max(1, s.Oldest()+r.Int64N(s.rev-s.Oldest()+1))}
	if r.IntN(3) == 0 {
		how.Omit = func(path string) bool { return top(path) == "/b" }
	}
	got, err := d.restored(t, how)
	if err != nil {
		t.Fatalf("restore to rev %d: %v", how.Rev, err)
	}
	for _, path := range []string{"/a/x", "/a/d/x", "/f", "/v/1"} {
		for rev := max(got.horizonOf(path).rev, got.raised+1); rev < got.rev; rev++ {
			e, _ := got.Get(path, rev)
			want, _ := s.Get(path, rev-got.raised)
			if (e == nil) != (want == nil) || e != nil && (e.Rev-want.Rev != got.raised || e.created-want.created != got.raised || e.version != want.version) {
				t.Fatalf("restored %s at rev %d: %+v, want %+v", path, rev, e, want)
			}
		}
	}
}

// TestQuietDirectory checks that busy directories don't push out a quiet one, even if that
// one has more bytes, and that the whole tree keeps half of the history.
func TestQuietDirectory(t *testing.T) {
	r := newLevel3Rig(t, Config{History: 2000, HistoryBytes: 2 << 20})
	first := r.must("/app/a=1")
	r.must("/app/a=" + strings.Repeat("x", 1<<20))
	for i := range 20_000 {
		r.must(fmt.Sprintf("/busy%d/n=1", i%200))
	}
	if e, err := r.s.Get("/app/a", first); err != nil || string(e.Value()) != "1" {
		t.Errorf("get /app/a at rev %d: %v, want its first value", first, err)
	}
	if revs := r.s.Rev() - r.s.Oldest(); revs < 1000 {
		t.Errorf("the whole tree has %d revs, want at least 1000", revs)
	}
	_, err := r.s.Get("/busy0/n", first)
	if err == nil || err.Code != TooLate || err.Time != (err.Rev+1)*1e9 {
		t.Errorf("get /busy0/n at rev %d: %#v, want TooLate with the time of its rev", first, err)
	}
}

// TestLargestTransaction checks that a transaction of the maximum size needs level 3, and
// that it and the result of a failed one survive a checkpoint.
func TestLargestTransaction(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "the store has no goroutines")
	r := newRig(t)
	c := Command{Kind: Write, Client: r.register(), Seq: 1}
	for i := range MaxTxnParts {
		c.Ops = append(c.Ops, Op{Path: fmt.Sprint("/d/", i)})
	}
	if res, _ := r.apply(c); res.Err == nil || !strings.Contains(res.Err.Msg, "needs level 3") {
		t.Errorf("at level 2: %v, want a rejection for the level", res.Err)
	}
	r.apply(raiseCommand())
	if res, events := r.apply(c); res.Err != nil || len(events) != MaxTxnParts {
		t.Fatalf("at level 3: %d changes, %v", len(events), res.Err)
	}
	c.Seq++
	c.Ops[MaxTxnParts-1] = Op{Path: "/none", Del: true}
	r.apply(c)
	var err error
	if r.s, err = snapshot(t, r.s).load(r.index); err != nil {
		t.Fatal(err)
	}
	if res, _ := r.apply(c); res.Err == nil || res.Err.Path != "/none" {
		t.Errorf("the repeated write: %v, want the error of its last operation", res.Err)
	}
}

// TestChangeAfterPrepare checks that a condition on a directory notices the writes that
// overtake its own, and that a repeated write keeps its success.
func TestChangeAfterPrepare(t *testing.T) {
	for op, fails := range map[string]bool{"/d/a=1": true, "/d/new=1": true, "-/d/a": true, "/dx=1": false} {
		r := newLevel3Rig(t, Config{})
		id := r.register()
		rev := r.must("/d/a=1")
		prepared := func() Command {
			c := Command{Kind: Write, Client: id, Seq: 1, Conds: []Condition{{"/d", DirUnchanged, rev}}, Ops: parseOps("/d/b=1")}
			if err := r.s.Prepare(&c); err != nil {
				t.Fatal(err)
			}
			return c
		}
		c := prepared()
		r.must(op)
		first, _ := r.apply(c)
		again, _ := r.apply(prepared())
		if (first.Err != nil) != fails || !sameResult(again, first) {
			t.Errorf("after %s: %v, repeated: %v; want both to fail: %t", op, first.Err, again.Err, fails)
		}
	}
}

// TestVersionsAfterRaise checks the counts of files that were written at level 2.
func TestVersionsAfterRaise(t *testing.T) {
	r := newRig(t)
	key := etcdfile.Meta{Key: []byte("/k"), Version: 7, Created: 1}
	r.must("/a=1")
	r.apply(Command{Kind: Write, Message: etcdfile.Message("ann", key), Ops: []Op{{Path: "/a"}, {Path: "/etcd/k="}}})
	check := func(when, want string) {
		a, _ := r.s.Stat("/a", 0)
		k, _ := r.s.Stat("/etcd/k=", 0)
		if got := fmt.Sprint(a.Created, a.Version, k.Created, k.Version); got != want {
			t.Errorf("%s: creation revs and versions are %s, want %s", when, got, want)
		}
	}
	check("at level 2", "0 0 0 0")
	r.apply(raiseCommand())
	check("after the raise", "2 1 1 7")
	r.apply(Command{Kind: Write, Ops: []Op{{Path: "/a"}, {Path: "/etcd/k="}}})
	check("after a write", "2 2 1 8")
}

// TestReserveOfFullStore checks that only writes that ask for the reserve get it, and no more.
func TestReserveOfFullStore(t *testing.T) {
	r := newLevel3Rig(t, Config{Size: minFileSize})
	if res, _ := r.write("/a=1"); res.Err == nil || !errors.Is(res.Err, ErrTooLarge) {
		t.Errorf("an ordinary write: %v, want TooLarge", res.Err)
	}
	for i := range 300 {
		r.apply(Command{Kind: Write, UseReserve: true, Ops: []Op{{Path: fmt.Sprint("/l/", i)}}})
	}
	if got := r.s.Size(); got != minFileSize+minReserve {
		t.Errorf("the store has %d bytes, want %d", got, minFileSize+minReserve)
	}
}
