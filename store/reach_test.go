package store

import (
	"slices"
	"testing"
)

func TestRevAt(t *testing.T) {
	r := &rig{t: t, s: NewAt(4)}
	for _, op := range []string{"/a=1", "/b=1", "/b=2", "/b=3", "/a=2"} { // rev i at second i
		r.must(op)
	}
	r.s.dropThrough(r.s.lookup("/b"), 3, nil)
	for time, want := range map[int64]int64{1e9: 1, 3e9: 1, 4e9 - 1: 1, 4e9: 4, 5e9: 5, 9e9: 5} {
		if rev, err := r.s.RevAt(time); rev != want || err != nil {
			t.Errorf("RevAt(%d) = %d, %v; want %d", time, rev, err, want)
		}
	}
	if rev, err := r.s.RevAt(1e9 - 1); err == nil || err.Code != TooLate {
		t.Errorf("before the first change: %d, %v; want TooLate", rev, err)
	}
}

func TestShortestReaches(t *testing.T) {
	r := &rig{t: t, s: NewAt(4)}
	r.must("/a/x=1", "/file=1")
	for _, dir := range []string{"/d", "/b", "/c"} {
		rev := r.must(dir + "/x=1")
		r.must("/file=2")
		r.s.dropThrough(r.s.lookup(dir), rev, nil)
	}
	want := []Reach{{Dir: "/b", Oldest: 4, Time: 4e9}, {Dir: "/c", Oldest: 6, Time: 6e9}}
	if got := r.s.Reaches(2); !slices.Equal(got, want) {
		t.Errorf("Reaches = %v, want %v", got, want)
	}
}

// Level 2 doesn't keep the time of its horizon.
func TestTimeOfOldReach(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 2})
	for range 5 {
		r.must("/a=1")
	}
	if got, want := r.s.Reach(nil), (Reach{Oldest: 3, Time: r.now - 1e9}); got != want {
		t.Errorf("Reach = %v, want %v", got, want)
	}
}
