package agent

import (
	"testing"
	"time"
)

// TestSwitchFailure checks for how long a failed switch prevents others, and when its
// reason is known.
func TestSwitchFailure(t *testing.T) {
	t.Parallel()
	h := handover{epoch: 5, at: time.Unix(100, 0), why: "behind"}
	for _, tt := range []struct {
		epoch  int64
		after  time.Duration
		recent bool
		why    string
	}{{5, 0, true, "behind"}, {5, switchPause, false, "behind"}, {6, 0, true, ""}} {
		if recent, why := h.failure(tt.epoch, h.at.Add(tt.after)); recent != tt.recent || why != tt.why {
			t.Errorf("%+v: %t, %q", tt, recent, why)
		}
	}
}

// TestDeparture checks that an agent that is stopping gives up after some failed
// switches or some time.
func TestDeparture(t *testing.T) {
	t.Parallel()
	var d departure
	now := time.Unix(100, 0)
	if d.begun() || d.wantsHandover() || d.overdue(now) {
		t.Errorf("before it stops: %+v", d)
	}
	d.begin(now)
	d.begin(now.Add(leaveLimit))
	if !d.wantsHandover() || d.overdue(now.Add(leaveLimit)) || !d.overdue(now.Add(leaveLimit+1)) {
		t.Errorf("after it stops: %+v", d)
	}
	d.failed = leaveTries
	if d.wantsHandover() {
		t.Errorf("after %d failed switches it still wants to hand over", d.failed)
	}
}
