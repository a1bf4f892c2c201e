package lockqueue

import (
	"errors"
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// A note replaces the reason of the holder that has written it, and of no later one.
func TestNote(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		enter := func() *Grant {
			grant, err := Enter(t.Context(), p.Session, Spec{Name: "x", Mode: "mutex", Why: "reason"})
			if err != nil {
				t.Fatal(err)
			}
			return grant
		}
		expect := func(err error, want string) {
			t.Helper()
			all, readErr := ReadAll(t.Context(), p.Client, "x")
			if err != nil || readErr != nil || all[0].Entries[0].Why != want {
				t.Errorf("%+v, %v, %v; want %q", all, err, readErr, want)
			}
		}
		first := enter()
		expect(first.SetNote(t.Context(), "note", nil), "note")
		expect(first.SetNote(t.Context(), "", nil), "reason")
		expect(first.SetNote(t.Context(), "note", nil), "note")
		err := first.Release(t.Context())
		enter()
		expect(err, "reason")
		if err := p.Session.Close(); err != nil || len(st.Files("/lock/**")) > 0 {
			t.Errorf("%v; files remain: %v", err, st.Files("/lock/**"))
		}
	})
}

// A memo outlasts the queue, and still counts as a lock's file.
func TestMemo(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		grant, err := Enter(t.Context(), p.Session, Spec{Name: "x", Mode: "mutex"})
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(grant.SetNote(t.Context(), "note", map[string]int{"rev": 7}), p.Session.Close(), Tidy(t.Context(), p.Client, "x"))
		f, getErr := p.Client.Get(t.Context(), ValuePath("x"))
		if err != nil || getErr != nil || string(DecodeMemo(f.Value)) != `{"rev":7}` || len(st.Files("/lock/**")) != 1 {
			t.Fatalf("%v, %v; the files are %v", err, getErr, st.Files("/lock/**"))
		}
		if kind := livestate.KindOf(f.Path, f.Value); kind != livestate.Locks {
			t.Errorf("the kind of %s is %v", f.Value, kind)
		}
		if all, err := ReadAll(t.Context(), p.Client, ""); err != nil || len(all) > 0 {
			t.Errorf("the list of locks is %+v, %v", all, err)
		}
	})
}
