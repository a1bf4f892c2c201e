package line

import (
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

// A note replaces the reason of the holder that has written it, and of no later one.
func TestNote(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		enter := func() *Place {
			place, err := Enter(t.Context(), p.Session, Spec{Name: "x", Mode: "mutex", Why: "reason"})
			if err != nil {
				t.Fatal(err)
			}
			return place
		}
		expect := func(err error, want string) {
			t.Helper()
			all, readErr := All(t.Context(), p.Client, "x")
			if err != nil || readErr != nil || all[0].Entries[0].Why != want {
				t.Errorf("%+v, %v, %v; want %q", all, err, readErr, want)
			}
		}
		first := enter()
		expect(first.SetNote(t.Context(), "note"), "note")
		expect(first.SetNote(t.Context(), ""), "reason")
		expect(first.SetNote(t.Context(), "note"), "note")
		err := first.Release(t.Context())
		enter()
		expect(err, "reason")
		if err := p.Session.Close(); err != nil || len(st.Files("/lock/**")) > 0 {
			t.Errorf("%v; files remain: %v", err, st.Files("/lock/**"))
		}
	})
}
