package store

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unsafe"
)

// deepOps returns operations that set files below /t, each below depth new directories.
func deepOps(name string, files, depth int) (ops []Op) {
	for i := range files {
		ops = append(ops, Op{Path: fmt.Sprintf("/t/%s%d%s", name, i, strings.Repeat("/a", depth))})
	}
	return ops
}

func TestCommandCost(t *testing.T) {
	for _, row := range []struct {
		ops  []string
		want int
	}{
		{[]string{"/a=1"}, 1},
		{[]string{"/1/2/3/4/5/6/a=1"}, 1},
		{[]string{"/1/2/3/4/5/6/7/a=1"}, 1 + stepsPerDir},
		{[]string{"/1/2/3/4/5/6/a=1", "/1/2/3/4/5/6/b=1", "/1/2/3/4/5/60/a=1"}, 3 + stepsPerDir},
		{[]string{"-/1/2/3/4/5/6/7/a"}, 1},
		{[]string{"/" + strings.Repeat("a", 200) + "=1"}, 4},
	} {
		c := Command{Kind: Write, Ops: parseOps(row.ops...)}
		if got := c.Cost(); got != row.want {
			t.Errorf("%.40v: %d steps, want %d", row.ops, got, row.want)
		}
	}
}

func TestWriteDirs(t *testing.T) {
	validate := func(ops []Op) error { return (&Command{Kind: Write, Ops: ops}).Validate(Options{}) }
	most := append(deepOps("", 1023, 256), deepOps("last", 1, 255)...) // and /t
	if err := validate(most); err != nil {
		t.Errorf("%d directories: %v", MaxWriteDirs, err)
	}
	more := append(most, Op{Path: "/other/a"})
	if err, ok := validate(more).(*Error); !ok || err.Code != TooLarge {
		t.Errorf("one more directory: %v, want TooLarge", err)
	}
	for i := range more {
		more[i].Del = true
	}
	if err := validate(more); err != nil {
		t.Errorf("deleting their files: %v", err)
	}

	// Directories that files share count once, in any order.
	var alternating []Op
	for i := range 2000 {
		alternating = append(alternating, Op{Path: fmt.Sprintf("/%d%s/%d", i%2, strings.Repeat("/a", 200), i)})
	}
	if err := validate(alternating); err != nil {
		t.Errorf("files in two deep directories: %v", err)
	}
}

func TestDirectoriesShareThePath(t *testing.T) {
	r := newRig(t)
	r.must("/a/b/c/d=1")
	for n := r.s.lookup("/a/b/c/d"); n.parent != r.s.root; n = n.parent {
		if unsafe.StringData(n.path) != unsafe.StringData(n.parent.path) {
			t.Errorf("%s has its own copy of the path", n.parent.path)
		}
	}
}

// TestNoRoomForDirs checks that Cost refuses deep writes. Apply must reject each write that
// Cost refuses.
func TestNoRoomForDirs(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 3))
	r := newLevel4Rig(t, Config{Size: 400_000, History: 20})
	refused, rejected := 0, 0
	for range 300 {
		c := Command{Kind: Write, UseReserve: rnd.IntN(50) == 0}
		for range 1 + rnd.IntN(3) {
			path := fmt.Sprint("/", rnd.IntN(3), strings.Repeat("/d", 150*rnd.IntN(6)), "/", rnd.IntN(2))
			e, _ := r.s.Get(path, 0)
			c.Ops = append(c.Ops, Op{Path: path, Del: e != nil && rnd.IntN(8) > 0, Value: make([]byte, 3000*rnd.IntN(2))})
		}
		_, refusal := r.s.Cost(&c)
		res, _ := r.apply(c)
		switch {
		case refusal != nil && res.Err == nil:
			t.Fatalf("%v, but the write succeeds", refusal)
		case refusal != nil:
			refused++
		case res.Err != nil && res.Err.Code == TooLarge:
			rejected++
		}
	}
	if refused == 0 {
		t.Errorf("no write was refused, but Apply rejected %d", rejected)
	}
}

func TestVisits(t *testing.T) {
	r := &rig{t: t, s: NewAt(4)}
	const files = MaxVisits / 100
	var ops []Op
	for i := range files {
		ops = append(ops, Op{Path: fmt.Sprint("/d/k", i)})
	}
	r.apply(Command{Kind: Write, Ops: append(ops, Op{Path: "/d/other"}, Op{Path: "/top"})})
	for _, row := range []struct {
		path          string
		conds, visits int
	}{
		{"/d", 128, 0},
		{"/d/**", 128, 0},
		{"/missing/k**", 128, 0},
		{"/d/o**", 128, 128},
		{"/x**", 128, 0},
		{"/d/k**", 100, MaxVisits},
		{"/d/k**", 101, -1},
	} {
		c := Command{Kind: Write, Conds: []Condition{{Path: "/d/k1", Kind: Missing}}}
		for range row.conds {
			c.Conds = append(c.Conds, Condition{Path: row.path, Kind: DirUnchanged, Rev: r.s.Rev()})
		}
		steps, err := r.s.Cost(&c)
		if refused := row.visits < 0; refused != (err != nil) || !refused && steps != row.visits/visitsPerStep {
			t.Errorf("%d conditions on %s: %d steps, %v; want %d visits", row.conds, row.path, steps, err, row.visits)
		}
	}

	rng := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		prefix := fmt.Sprint("k", rng.IntN(200))
		want := 0
		for _, op := range ops {
			if strings.HasPrefix(op.Path, "/d/"+prefix) {
				want++
			}
		}
		if got := r.s.lookup("/d").dir.countPrefix(prefix); got != want {
			t.Errorf("%d names begin with %s, want %d", got, prefix, want)
		}
	}
}

func TestMatchWithin(t *testing.T) {
	var x Index[int]
	for i := range 100 {
		x.Add(mustGlob(t, fmt.Sprintf("/a/**?%d*", i%10)), i)
		x.Add(mustGlob(t, fmt.Sprintf("/b/%d", i)), i)
	}
	for _, row := range []struct {
		path          string
		visits, found int
		complete      bool
	}{
		{"/a/x0123456789", 100, 100, true},
		{"/a/x0123456789", 8, 50, false},
		{"/b/7", 4, 1, true},
		{"/b/7", 2, 0, false},
	} {
		found := 0
		left := x.MatchWithin(row.path, row.visits, func(int) { found++ })
		if found != row.found || left > 0 != row.complete {
			t.Errorf("%s with %d visits: %d values and %d visits left, want %d and complete %v", row.path, row.visits, found, left, row.found, row.complete)
		}
	}
}

// Only the new directories of a limited write need room.
func TestDirsThatNeedNoRoom(t *testing.T) {
	deep := Op{Path: strings.Repeat("/d", 500)}
	for name, tt := range map[string]struct {
		size    int64
		command Command
	}{
		"no limit":   {0, Command{Kind: Write, Ops: []Op{deep}}},
		"the system": {10_000, Command{Kind: System, Ops: []Op{deep}}},
		"a deletion": {10_000, Command{Kind: Write, Ops: []Op{set("/a/b/c/d/e/f"), del(deep.Path)}}},
	} {
		r := newLevel4Rig(t, Config{Size: tt.size})
		if err := r.s.checkRoomForDirs(&tt.command); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
