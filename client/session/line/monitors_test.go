package line

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session/sessiontest"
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
		m.publish("d", report{gone: true})
		m.collect("b")
		check(queue[:2], "b")

		m.publish("c", report{alive: true})
		m.collect("b")
		if _, ok := m.watched["c"]; ok {
			t.Error("the news of a stopped monitor was kept")
		}
	})
}

func TestAdjustDepth(t *testing.T) {
	watched := map[string]monitor{
		"alive":  {report: report{alive: true}},
		"silent": {report: report{silent: true}},
		"gone":   {report: report{gone: true}},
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

// A live waiter limits the watched entries, however large the depth has become.
func TestLiveWaiterLimitsDepth(t *testing.T) {
	const length = 100
	for distance, want := range map[int]int{1: 1, 2: depthFactor, 20: 20} {
		m := monitors{watched: map[string]monitor{"alive": {report: report{alive: true}}}, depth: length}
		ahead := slices.Repeat([]Entry{{Session: "unknown"}}, length)
		ahead[length-distance].Session = "alive"
		if got := length - m.adjustDepth(ahead, 1); got != want {
			t.Errorf("with a live waiter %d ahead, %d entries are watched, want %d", distance, got, want)
		}
	}
}

// A session expires on time while the waiter is busy, and collects no news.
func TestMonitorsDontWaitForTheWaiter(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		dead := sessiontest.Start(t, st)
		id := dead.ID()
		dead.Client.Cut()
		m := newMonitors(st.Client())
		defer m.close()
		m.update([]Entry{{Session: id}}, 1)
		time.Sleep(sessiontest.TTL * 12 / 10)
		if !m.collect(id) {
			t.Error("the silence was not reported")
		}
		if !m.watched[id].gone {
			t.Error("the session has not expired")
		}
	})
}
