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
