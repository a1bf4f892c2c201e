package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestPresent reads directories in which most entries are deleted, at the latest
// rev and at past revs. Meanwhile, files and whole directories are created and
// deleted, and old deletions are dropped from the history.
func TestPresent(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	r := newRig(t)
	r.configure(Config{History: 400})
	present := map[string]bool{}
	past := map[int64][]string{}
	for i := range 6000 {
		limit := 10
		if i/1000%3 == 2 {
			limit = 300 // most entries exist
		}
		path := fmt.Sprintf("/d/%d/x%d", rnd.IntN(3), rnd.IntN(2000))
		if rnd.IntN(4) == 0 {
			path = fmt.Sprintf("/d/e%d/y", rnd.IntN(2000))
		}
		if names := sortedPaths(present); len(names) > limit || i > 5500 && len(names) > 0 {
			path = names[rnd.IntN(len(names))]
		}
		if present[path] {
			r.must("-" + path)
			delete(present, path)
		} else {
			r.must(path + "=v")
			present[path] = true
		}
		if i%50 == 0 {
			past[r.s.Rev()] = sortedPaths(present)
			checkInvariants(t, r.s)
		}
		if i%200 == 0 {
			comparePresent(t, r.s, past)
		}
	}
}

// comparePresent checks that Find returns the expected paths at each rev in past
// that is still in the history. It reads in parts.
func comparePresent(t *testing.T, s *Store, past map[int64][]string) {
	t.Helper()
	for rev, want := range past {
		if rev <= s.Oldest() {
			delete(past, rev)
			continue
		}
		var got []string
		sc := &Scan{Rev: rev, Visits: 7}
		for more := true; more; {
			var err *Error
			if more, err = s.Find(mustGlob(t, "/d/**"), sc, func(e *Event) bool { got = append(got, e.Path()); return true }); err != nil {
				t.Fatal(err)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("rev %d of %d: found %d, want %d", rev, s.Rev(), len(got), len(want))
		}
	}
}

func sortedPaths(set map[string]bool) (list []string) {
	for p := range set {
		list = append(list, p)
	}
	slices.Sort(list)
	return list
}

// TestFirstEntrySkipsDeletedOnes lists the head of a queue with a backlog, and allows one visit.
func TestFirstEntrySkipsDeletedOnes(t *testing.T) {
	r := newRig(t)
	for i := range 300 {
		r.must(fmt.Sprintf("/q/%03d=v", i))
	}
	for i := range 100 {
		r.must(fmt.Sprintf("-/q/%03d", i))
	}
	first := ""
	r.s.List("/q", &Scan{Visits: 1}, func(i Info, _ *Event) bool { first = i.Path; return true })
	if first != "/q/100" {
		t.Errorf("the first visit found %q, want /q/100", first)
	}
}

// BenchmarkPastEntries finds ten files in a directory where 50,000 were deleted.
func BenchmarkPastEntries(b *testing.B) {
	r := newRig(b)
	for i := range 50_000 {
		path := fmt.Sprintf("/lock/x/e/%x", rand.Uint64())
		r.must(path + "=v")
		if i >= 10 {
			r.must("-" + path)
		}
	}
	g := mustGlob(b, "/lock/x/e/*")
	for b.Loop() {
		n := 0
		if _, err := r.s.Find(g, new(Scan), func(*Event) bool { n++; return true }); err != nil || n != 10 {
			b.Fatal(n, err)
		}
	}
}
