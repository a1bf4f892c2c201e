package agent

import (
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// epochAge records when the agent first saw the current register and its first bid. Only
// the loop uses it.
type epochAge struct {
	epoch int64     // rev of the register
	since time.Time // when it was first seen
	bid   time.Time // when the first bid was seen; zero if there is none
}

// update is called with each view. It returns true if the register is new.
func (s *epochAge) update(v *failover.View, now time.Time) (fresh bool) {
	if fresh = v.Epoch != s.epoch || s.since.IsZero(); fresh {
		*s = epochAge{epoch: v.Epoch, since: now}
	}
	if s.bid.IsZero() && len(v.Bids) > 0 && v.Register.State == failover.Electing {
		s.bid = now
	}
	return fresh
}

// ages returns the time since the register and the first bid were first seen.
// sinceBid is -1 if there is no bid.
func (s *epochAge) ages(now time.Time) (since, sinceBid time.Duration) {
	if s.bid.IsZero() {
		return now.Sub(s.since), -1
	}
	return now.Sub(s.since), now.Sub(s.bid)
}
