package liveness

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
)

// Another client decides to delete a session, but a heartbeat reaches the store
// before the deletion. The deletion is conditional on the rev that the client saw,
// so the store rejects it.
func TestBeatOvertakesDeletion(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		owner, other := st.Client(), st.Client()
		g, _ := span(t, open(t, owner))
		overtaken := 0
		other.Fault(func(op, path string) fakestore.Fault {
			if op == "txn" && path == g.Path() {
				overtaken++
				for _, f := range st.Files(path) {
					st.Set(path, string(f.Value))
				}
			}
			return fakestore.None
		})
		died := awaitDeath(t, other, g.ID())
		owner.Cut()
		for range 100 { // many times the TTL of 10 s plus the expiry allowance
			synctest.Sleep(3 * time.Second)
			if len(st.Files(g.Path())) == 0 || expired(died) {
				t.Fatalf("deleted after %d attempts that came after a heartbeat", overtaken)
			}
		}
		if overtaken == 0 {
			t.Error("no client tried to delete the session, so this tested nothing")
		}
		owner.Heal()
	})
}

// When the store is restored from a backup, the session's span ends as soon as the
// client notices. The session deletes its old file if the backup contains it.
func TestRestored(t *testing.T) {
	for _, c := range []struct {
		name string
		inIt bool // the backup contains the session file
		cut  bool // the client notices later
	}{
		{"from before the session", false, false},
		{"with the session", true, false},
		{"that the client notices late", true, true},
	} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			backup := st.Set("/a", "")
			cl := st.Client()
			s := open(t, cl)
			if c.inIt {
				backup = st.Rev()
			}
			g, ctx := span(t, s)
			st.Set("/a", "lost")
			if c.cut {
				cl.Cut()
			}
			st.Restore(backup)
			if c.cut != live(ctx) {
				t.Errorf("a backup %s: held %v", c.name, !c.cut)
			}
			if c.cut {
				cl.Heal()
				live(ctx)
			}
			began := time.Now()
			next, _ := span(t, s)
			if live(ctx) || !errors.Is(context.Cause(ctx), errRestored) || !errors.Is(errRestored, ErrLost) || next == g || time.Since(began) > 0 {
				t.Errorf("a backup %s: %v after %v", c.name, context.Cause(ctx), time.Since(began))
			}
			if files := st.Files(Dir + "/*"); len(files) != 1 || files[0].Path != next.Path() {
				t.Errorf("a backup %s: left %v", c.name, files)
			}
		})
	}
}
