package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
)

// TestReadErrors reads what does not exist, with each kind of read.
func TestReadErrors(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 2})
	for i := range 5 {
		r.must(fmt.Sprintf("/d/f=%d", i)) // revs 1 to 5, oldest 3
	}
	g := mustGlob(t, "/**")
	reads := map[string]func(path string, rev int64) *Error{
		"get":  func(path string, rev int64) *Error { _, err := r.s.Get(path, rev); return err },
		"stat": func(path string, rev int64) *Error { _, err := r.s.Stat(path, rev); return err },
		"list": func(path string, rev int64) *Error {
			_, err := r.s.List(path, &Scan{Rev: rev}, func(Info, *Event) bool { return true })
			return err
		},
		"find": func(_ string, rev int64) *Error {
			_, err := r.s.Find(g, &Scan{Rev: rev}, func(*Event) bool { return true })
			return err
		},
	}
	for _, row := range []struct {
		path string
		rev  int64
		only string // names of the reads to test; all if empty
		want error
	}{
		{"/d", 6, "", ErrBadRequest},
		{"/d", -1, "", ErrBadRequest},
		{"/d", 2, "", ErrTooLate},
		{"/x", 0, "get stat list", ErrNoEnt},
		{"/x", 3, "get stat list", ErrNoEnt},
		{"/d/f/x", 0, "get stat list", ErrNoEnt},
		{"/d/f", 0, "list", ErrNotDir},
		{"/d/f", 3, "list", ErrNotDir},
		{"/d", 0, "get", ErrIsDir},
		{"/", 3, "get", ErrIsDir},
		{"", 0, "get stat list", ErrBadPath},
		{"/d/", 0, "get stat list", ErrBadPath},
		{"d", 0, "get stat list", ErrBadPath},
	} {
		for name, read := range reads {
			if row.only != "" && !strings.Contains(row.only, name) {
				continue
			}
			err := read(row.path, row.rev)
			if err == nil || !errors.Is(err, row.want) {
				t.Errorf("%s %q at %d: %v, want %v", name, row.path, row.rev, err, row.want)
			}
		}
	}
	if _, ok := r.s.DirHash("/d/f"); ok {
		t.Error("DirHash returned a hash for a file")
	}
}

// TestOrder lists and finds names with characters below and above the slash.
func TestOrder(t *testing.T) {
	r := newRig(t)
	for _, path := range []string{"/a/z", "/a-b/y", "/a-b-c", "/a.d", "/a0", "/a!/x/w", "/b", "/a-b/y-/q"} {
		r.must(path + "=1")
	}
	var list, found []string
	r.s.List("/", new(Scan), func(i Info, _ *Event) bool { list = append(list, i.Path); return true })
	r.s.Find(mustGlob(t, "/**"), new(Scan), func(e *Event) bool { found = append(found, e.Path()); return true })
	if want := strings.Fields("/a /a! /a-b /a-b-c /a.d /a0 /b"); !slices.Equal(list, want) {
		t.Errorf("list: %q, want %q", list, want)
	}
	want := strings.Fields("/a!/x/w /a-b-c /a-b/y /a-b/y-/q /a.d /a/z /a0 /b")
	slices.Sort(want)
	if !slices.Equal(found, want) {
		t.Errorf("find: %q, want %q", found, want)
	}
	for i, after := range want {
		var rest []string
		r.s.Find(mustGlob(t, "/**"), &Scan{After: after}, func(e *Event) bool { rest = append(rest, e.Path()); return true })
		if !slices.Equal(rest, want[i+1:]) {
			t.Errorf("find after %s: %q", after, rest)
		}
	}
}

// TestStop stops each kind of read early, at every possible point.
func TestStop(t *testing.T) {
	r := newRig(t)
	for i := range 4 {
		r.must(fmt.Sprintf("/d/%d/x=1", i), fmt.Sprintf("/d/%d-=1", i))
	}
	for limit := 1; limit <= 8; limit++ {
		count := 0
		stop := func() bool { count++; return count < limit }
		check := func(what string) func(bool, *Error) {
			return func(more bool, err *Error) {
				t.Helper()
				if err != nil || count != limit || !more {
					t.Errorf("%s: %d of %d, %v", what, count, limit, err)
				}
				count = 0
			}
		}
		check("list")(r.s.List("/d", new(Scan), func(Info, *Event) bool { return stop() }))
		check("find")(r.s.Find(mustGlob(t, "/d/**"), new(Scan), func(*Event) bool { return stop() }))
		check("events")(r.s.Events(nil, new(Span), func(*Event) bool { return stop() }))
		full := errors.New("full")
		if err := r.s.Snapshot(func(_, _ []byte) error {
			if !stop() {
				return full
			}
			return nil
		}); err != full || count != limit {
			t.Errorf("snapshot: %d of %d, %v", count, limit, err)
		}
	}
	full := errors.New("full")
	c := r.s.Capture()
	if err := c.Records(func(k, _ []byte) error { return full }, nil); err != full {
		t.Errorf("records: %v", err)
	}
}

// TestLongChain reads each version of a file with many versions, while old versions
// leave the history and new ones enter it.
func TestLongChain(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 100})
	for i := range 500 {
		r.must(fmt.Sprintf("/hot=%d", i+1))
		for rev := max(1, r.s.Oldest()); rev <= r.s.Rev(); rev += 1 + rev%7 {
			e, err := r.s.Get("/hot", rev)
			if err != nil || e.Rev != rev || string(e.Value()) != fmt.Sprint(rev) {
				t.Fatalf("at %d: %+v %v", rev, e, err)
			}
		}
	}
	if n := r.s.lookup("/hot"); len(n.past) != 100 {
		t.Fatalf("%d old versions", len(n.past))
	}
	r.configure(Config{History: 1})
	checkInvariants(t, r.s)
}

// TestConcurrentReads runs reads that share the lock while Apply needs it
// exclusively. It is meant for the race detector.
func TestConcurrentReads(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 20})
	var mu sync.RWMutex
	var wg sync.WaitGroup
	g := mustGlob(t, "/d/*/?**")
	done := make(chan struct{})
	for range 3 {
		wg.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				mu.RLock()
				rev := r.s.Oldest()
				r.s.Get("/d/1/x", rev)
				r.s.Stat("/d", rev)
				r.s.List("/d", &Scan{Rev: rev}, func(Info, *Event) bool { return true })
				r.s.Find(g, &Scan{After: "/d/1", Rev: rev}, func(*Event) bool { return true })
				r.s.Events(g, new(Span), func(*Event) bool { return true })
				r.s.Snapshot(func(_, _ []byte) error { return nil })
				mu.RUnlock()
			}
		})
	}
	for i := range 300 {
		mu.Lock()
		r.must(fmt.Sprintf("/d/%d/x=%d", i%5, i))
		if i%3 == 0 {
			r.must(fmt.Sprintf("-/d/%d/x", i%5))
		}
		mu.Unlock()
	}
	close(done)
	wg.Wait()
}

// TestRevNeverGoesBack uses a history of very few changes. Almost every write then
// removes an old change, and the newest change is often a deletion. The test
// simulates a crash after each write. A node that loads its last checkpoint and
// applies the log must reach the same rev, so that no rev is ever used twice.
func TestRevNeverGoesBack(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 17))
		r := newRig(t)
		r.configure(Config{History: 1 + int64(seed%3)})
		saved := records{}
		var savedRev int64
		savedIndex := r.s.index
		var log []Command // since the last checkpoint
		save(t, r.s, saved)
		last := int64(0)
		for i := range 120 {
			c := Command{Kind: Write, Author: "t", Ops: parseOps(fmt.Sprintf("/%d=%d", rng.IntN(3), i))}
			if rng.IntN(2) == 0 {
				c.Ops = parseOps(fmt.Sprintf("-/%d", rng.IntN(3)))
			}
			res, _ := r.apply(c)
			log = append(log, c)
			if res.Err == nil && res.Rev <= last {
				t.Fatalf("seed %d: rev %d after rev %d", seed, res.Rev, last)
			}
			last = max(last, res.Rev)
			if rng.IntN(4) == 0 {
				save(t, r.s, saved)
				savedRev = r.s.Rev()
				savedIndex = r.s.index
				log = nil
			}
			crashed, err := saved.load(savedIndex)
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if crashed.Rev() < savedRev {
				t.Fatalf("seed %d: rev %d after rev %d: loaded a checkpoint", seed, crashed.Rev(), savedRev)
			}
			again := &rig{t: t, s: crashed, index: savedIndex, now: int64(savedIndex) * 1e9}
			for _, c := range log {
				again.apply(c)
			}
			if crashed.Rev() != last || crashed.Hash() != r.s.Hash() {
				t.Fatalf("seed %d: rev %d after rev %d: applied the log again", seed, crashed.Rev(), last)
			}
		}
	}
}
