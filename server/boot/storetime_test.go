package boot_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// A live program never looks dead after an outage, even if it is the last to get through. A dead one
// does soon.
func TestSessionsAfterAnOutage(t *testing.T) {
	need.Slow(t)
	const lateBy = 5 * time.Second
	for name, tt := range map[string]struct{ fail, mend func(*doozertest.Node) }{
		"partition": {(*doozertest.Node).Isolate, func(*doozertest.Node) {}},
		"restart":   {(*doozertest.Node).Crash, (*doozertest.Node).Restart},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, doozertest.Options{Nodes: 3}, func(s site) {
				isDead := func(id string) bool {
					o, err := inspect.Read(s.t.Context(), s.db, func(ps *inspect.PinnedStore) (inspect.Owner, error) { return ps.Owner(s.t.Context(), id) })
					if err != nil {
						s.t.Fatal(err)
					}
					return o.Dead
				}
				const record = `{"v":1,"ttl_ms":15000}`
				s.set(session.PathOf("dead"), record)
				s.set(session.PathOf("late"), record)
				live, err := session.Open(s.t.Context(), s.Client())
				if err != nil {
					s.t.Fatal(err)
				}
				defer live.Close()
				synctest.Sleep(4 * time.Second)
				for _, n := range s.Nodes() {
					tt.fail(n)
				}
				synctest.Sleep(2 * session.DefaultTTL)
				s.Heal()
				for _, n := range s.Nodes() {
					tt.mend(n)
				}
				s.set("/a", "1") // gives the last entry the present time
				for began := time.Now(); time.Since(began) < session.DefaultTTL; synctest.Sleep(time.Second / 2) {
					if isDead(live.ID()) || isDead("late") {
						s.t.Fatalf("a live program is dead %v after the outage", time.Since(began))
					}
					if time.Since(began) >= lateBy {
						s.set(session.PathOf("late"), record)
					}
				}
				if !isDead("dead") {
					s.t.Error("the dead program is still alive")
				}
			})
		})
	}
}
