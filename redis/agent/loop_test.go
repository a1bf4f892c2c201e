package agent

import (
	"errors"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// TestEpochAge checks the ages of a register and its first bid.
func TestEpochAge(t *testing.T) {
	t.Parallel()
	var s epochAge
	bids := []failover.Bid{{Node: "a"}}
	for _, tt := range []struct {
		what      string
		at        time.Duration
		v         failover.View
		fresh     bool
		since, by time.Duration
	}{
		{"no register", 0, failover.View{}, true, 0, -1},
		{"still none", 1, failover.View{}, false, 1, -1},
		{"an election", 2, failover.View{Epoch: 5, Register: failover.Register{State: failover.Electing}}, true, 0, -1},
		{"its first bid", 4, failover.View{Epoch: 5, Register: failover.Register{State: failover.Electing}, Bids: bids}, false, 2, 0},
		{"a later bid", 7, failover.View{Epoch: 5, Register: failover.Register{State: failover.Electing}, Bids: bids}, false, 5, 3},
		{"a master", 9, failover.View{Epoch: 6, Register: failover.Register{State: failover.Running}, Bids: bids}, true, 0, -1},
	} {
		now := time.Unix(100, 0).Add(tt.at)
		fresh := s.update(&tt.v, now)
		if since, by := s.ages(now); fresh != tt.fresh || since != tt.since || by != tt.by {
			t.Errorf("%s: new %t, ages %v and %v; want %+v", tt.what, fresh, since, by, tt)
		}
	}
}

// TestFailures checks that the pauses between attempts grow up to a limit, and that
// an error is news only once.
func TestFailures(t *testing.T) {
	t.Parallel()
	var f failureStreak
	for i := range 20 {
		pause, news := f.add(errors.New("x"))
		limit := min(retryAfter<<i, retryMax)
		if pause < limit/2 || pause > limit || news != (i == 0) || f.persist() != (i+1 >= publishErrorAfter) {
			t.Errorf("failure %d: pause %v, news %t, persists %t", i+1, pause, news, f.persist())
		}
	}
	f.clear()
	if pause, news := f.add(errors.New("x")); pause > retryAfter || !news {
		t.Errorf("after a success: pause %v, news %t", pause, news)
	}
}
