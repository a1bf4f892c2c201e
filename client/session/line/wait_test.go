package line

import (
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
)

func TestOutdatedChecksFewEntries(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		q := &waiter{st: st.Client(), sp: &Spec{Name: "x", Limit: 1}, monitors: &monitors{depth: maxChecked + 1}}
		if !q.outdated(t.Context(), make([]Entry, maxChecked+1)) {
			t.Error("a read that was not checked counts as current")
		}
		if n := st.Count().Awaits; n > 0 {
			t.Errorf("%d requests were sent, want none", n)
		}
	})
}

func TestCoverShortQueue(t *testing.T) {
	for _, tt := range []struct {
		name               string
		shared             bool
		ahead, depth, want int
	}{
		{"short queue", false, 64, 1, 64},
		{"long queue", false, 65, 1, 1},
		{"reader", true, 64, 1, 1},
		{"already deeper", false, 64, 512, 512},
	} {
		q := &waiter{sp: &Spec{Shared: tt.shared}, monitors: &monitors{depth: tt.depth}}
		q.coverShortQueue(make([]Entry, tt.ahead))
		if got := q.monitors.depth; got != tt.want {
			t.Errorf("%s: depth = %d, want %d", tt.name, got, tt.want)
		}
	}
}

// Readers ahead of a deleted waiter may have got the lock since the last read.
func TestRemovedWaiterIsNoHolder(t *testing.T) {
	ahead := disown([]Entry{{Session: "a"}, {Session: "b"}}, "b")
	for holders, want := range map[int]bool{1: false, 2: true} {
		q := &waiter{holders: holders}
		if got := q.removedHolder(ahead); got != want {
			t.Errorf("with %d holders, removedHolder = %t, want %t", holders, got, want)
		}
	}
}
