package line

import (
	"maps"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
)

// TestMonitorsOfWaitersThatLeft checks that only the probe is watched without an entry, and
// only until there is news of it.
func TestMonitorsOfWaitersThatLeft(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		m := newMonitors(st.Client())
		defer m.close()
		queue := []Entry{{Session: "a"}, {Session: "b"}, {Session: "c"}, {Session: "d"}}
		check := func(ahead []Entry, want ...string) {
			t.Helper()
			m.update(ahead, 1)
			if got := slices.Sorted(maps.Keys(m.watched)); !slices.Equal(got, want) {
				t.Errorf("behind %d entries, watched sessions = %q, want %q", len(ahead), got, want)
			}
		}
		check(queue, "d")
		check(queue[:3], "c", "d")
		check(queue[:2], "b", "d")
		m.recordEnd(report{id: "d"})
		check(queue[:2], "b")

		m.record(report{id: "c", alive: true})
		m.recordEnd(report{id: "c"})
		if _, ok := m.watched["c"]; ok {
			t.Error("the news of a stopped monitor was kept")
		}
	})
}

func TestAdjustDepth(t *testing.T) {
	watched := map[string]monitor{
		"alive":  {alive: true},
		"silent": {silent: true},
		"gone":   {gone: true},
	}
	tests := []struct {
		name     string
		waiters  []string // their sessions, the nearest last
		furthest int      // the holder is 0
		depth    int
		probe    string
	}{
		{"no news", []string{"a", "b"}, 2, 1, "b"},
		{"no session", []string{"a", ""}, 1, 1, "a"},
		{"alive", []string{"a", "alive"}, 2, 1, ""},
		{"silent", []string{"a", "silent"}, 0, depthFactor, ""},
		{"gone", []string{"a", "gone"}, 0, depthFactor, ""},
		{"alive within the depth", []string{"a", "b", "c", "d", "e", "f", "alive", "g", "silent"}, 2, depthFactor, ""},
		{"alive behind no session", []string{"a", "alive", ""}, 2, 1, ""},
	}
	for _, tt := range tests {
		ahead := []Entry{{Session: "holder"}}
		for _, id := range tt.waiters {
			ahead = append(ahead, Entry{Session: id})
		}
		m := monitors{watched: watched, depth: 1}
		furthest := m.adjustDepth(ahead, 1)
		if furthest != tt.furthest || m.depth != tt.depth || m.probe != tt.probe {
			t.Errorf("%s: furthest, depth, probe = %d, %d, %q, want %d, %d, %q",
				tt.name, furthest, m.depth, m.probe, tt.furthest, tt.depth, tt.probe)
		}
	}
}

// However far a waiter has looked before, a live waiter directly ahead is all that it watches.
func TestLiveWaiterIsEnough(t *testing.T) {
	m := monitors{watched: map[string]monitor{"alive": {alive: true}}, depth: depthFactor}
	ahead := []Entry{{Session: "holder"}, {Session: "a"}, {Session: "alive"}}
	if furthest := m.adjustDepth(ahead, 1); furthest != 2 {
		t.Errorf("furthest = %d, want 2", furthest)
	}
}
