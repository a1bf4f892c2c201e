package store

import (
	"errors"
	"fmt"
	"testing"
)

// A name is a file, then a directory, and then a file again. The first deletion becomes its
// base, but that says nothing about the directory that came later.
func TestLostDirectoryBetweenTwoFiles(t *testing.T) {
	r := &rig{t: t, s: NewAt(4)}
	r.must("/x=1")
	r.must("-/x")
	created := r.must("/x/a=1")
	deleted := r.must("-/x/a")
	r.must("/x=2")
	r.s.dropThrough(r.s.lookup("/x"), deleted, nil)
	for _, path := range []string{"/x", "/x/a"} {
		if _, err := r.s.Get(path, created); err == nil || err.Code != TooLate {
			t.Errorf("Get(%s) while the directory existed: %v, want TooLate", path, err)
		}
		if e, err := r.s.Get(path, deleted); e != nil || err != nil && err.Code == TooLate {
			t.Errorf("Get(%s) after its deletion = %v, %v; want no file", path, e, err)
		}
	}
}

func TestShortLivedHorizonsLeaveNoTrace(t *testing.T) {
	r := &rig{t: t, s: NewAt(4)}
	for i := range 10 {
		dir := fmt.Sprint("/job", i)
		r.must(dir+"/a=1", dir+"/b=1")
		first := r.must("-" + dir + "/a")
		r.s.dropThrough(r.s.lookup(dir), first, nil)
		last := r.must("-" + dir + "/b")
		r.s.dropThrough(r.s.lookup(dir), last, nil)
	}
	if got := r.s.unsaved.horizons; len(got) != 1 {
		t.Errorf("the next checkpoint has the horizons %v, want only that of the root", got)
	}
}

// A glob that would need too many visits gets the horizon of its directory.
func TestReachOfLargeDirectory(t *testing.T) {
	r := &rig{t: t, s: NewAt(4)}
	r.must("/d/a.conf=1", "/d/b=1", "/d/c=1")
	busy := r.must("/d/c=2")
	r.s.dropThrough(r.s.lookup("/d/c"), busy, nil)
	g, _ := CompileGlob("/d/*.conf")
	for limit, want := range map[int]int64{maxReachVisits: 0, 1: busy} {
		if got := r.s.lookup("/d").lostBelow(g, &meter{limit: limit}); got.rev != want {
			t.Errorf("with %d visits the horizon is %d, want %d", limit, got.rev, want)
		}
	}
}

// Each record is valid and has the right hash, but they don't fit together.
func TestHorizonOfNoDirectory(t *testing.T) {
	r := &rig{t: t, s: NewAt(4)}
	r.must("/d/a=1", "/d/b=1")
	r.s.dropThrough(r.s.lookup("/d/a"), r.must("-/d/a"), nil)
	for _, path := range []string{"/d/b", "/missing"} {
		d := snapshot(t, r.s)
		delete(d, string(horizonKey)+"/d")
		if err := horizonRecords([]horizonRecord{{path: path, horizon: r.s.lookup("/d").dir.gone}}, d.put, d.del); err != nil {
			t.Fatal(err)
		}
		if _, err := d.load(1); !errors.Is(err, ErrDamaged) {
			t.Errorf("a horizon at %s: %v, want ErrDamaged", path, err)
		}
	}
}
