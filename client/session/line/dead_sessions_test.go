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
			if got := slices.Sorted(maps.Keys(m.cancels)); !slices.Equal(got, want) {
				t.Errorf("behind %d entries, watched sessions = %q, want %q", len(ahead), got, want)
			}
		}
		check(queue, "d")
		check(queue[:3], "c", "d")
		check(queue[:2], "b", "d")
		m.recordEnd("d")
		check(queue[:2], "b")

		m.record(report{id: "c", alive: true})
		if len(m.alive) > 0 {
			t.Errorf("the report of a stopped monitor was kept: %v", m.alive)
		}
	})
}
