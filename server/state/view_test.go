package state

import (
	"math/rand/v2"
	"testing"
	"time"
)

// TestRevTimes checks that since never returns more than the time since a rev was
// applied, and at most a quarter of a second less.
func TestRevTimes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	now := time.Now()
	var times revTimes
	applied := map[int64]time.Time{}
	for rev := int64(1); rev < 30_000; rev++ {
		pause := time.Duration(r.IntN(100)) * time.Millisecond
		if r.IntN(200) == 0 {
			pause = time.Minute // the cluster was idle
		}
		now = now.Add(pause)
		applied[rev] = now
		times.add(rev, now)
		old := max(1, rev-int64(r.IntN(500)))
		later := now.Add(time.Duration(r.IntN(1000)) * time.Millisecond)
		if got, want := times.since(old, later), later.Sub(applied[old]); got > want || got < want-revTimeStep {
			t.Fatalf("rev %d at %d: %v, want %v", old, rev, got, want)
		}
	}
	if n := len(times.list); n > int(2*maxRevTimes/revTimeStep) {
		t.Errorf("%d times are kept", n)
	}
	if got := times.since(1, now); got < maxRevTimes {
		t.Errorf("the first rev was applied %v ago", got)
	}
	if got := times.since(30_000, now); got != 0 {
		t.Errorf("a future rev was applied %v ago", got)
	}
}
