package watch

import (
	"testing"

	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
)

func TestCountdown(t *testing.T) {
	const maxEvents = 4
	h, _ := openHub(t, quota.Limits{WatchEvents: maxEvents})
	g, err := store.CompileGlob("/l/*")
	if err != nil {
		t.Fatal(err)
	}
	woken := false
	sub := h.subscribe(func() { woken = true }, true, g)
	defer sub.close()
	publish := func(v store.Version, times int) func() {
		return func() {
			var events []*store.Event
			for range times {
				events = append(events, v.Event())
			}
			h.publish(events)
		}
	}
	created := store.Version{Path: "/l/a", Rev: 2, Created: 2}
	overwritten := store.Version{Path: "/l/a", Rev: 2, Created: 1}
	deleted := store.Version{Path: "/l/a", Rev: 2, Del: true}
	for _, tt := range []struct {
		name    string
		change  func()
		expires bool
	}{
		{"three creations", publish(created, 3), false},
		{"two deletions", publish(deleted, 2), false},
		{"three deletions", publish(deleted, 3), true},
		{"three overwrites", publish(overwritten, 3), true},
		{"too many changes to see", publish(created, maxEvents+1), true},
		{"a new state", func() { h.reset(2) }, true},
	} {
		sub.restartCountdown()
		sub.extendCountdown(3)
		woken = false
		tt.change()
		if expired := sub.countdownExpired(); woken != tt.expires || expired != tt.expires {
			t.Errorf("%s: woken %v and expired %v, want %v", tt.name, woken, expired, tt.expires)
		}

		sub.restartCountdown()
		tt.change()
		sub.extendCountdown(3)
		if expired := sub.countdownExpired(); expired != tt.expires {
			t.Errorf("%s during the scan: expired %v, want %v", tt.name, expired, tt.expires)
		}
	}
}
