package session

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
)

// All recipes of a session share one sweep, which first ends the expired sessions.
func TestAfterSweep(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		dead := PathOf(randomText())
		st.Set(dead, `{"v":1,"ttl_ms":1000}`)
		s := open(t, st.Client())
		var locks, services int // read after Close
		for key, calls := range map[string]*int{"locks": &locks, "services": &services} {
			s.AfterSweep(key, func(ctx context.Context, _ Store) error {
				if len(st.Files(dead)) > 0 {
					t.Error("the expired session still exists")
				}
				*calls++
				return errors.New("an error stops no other function")
			})
		}
		time.Sleep(10 * sweepInterval)
		s.Close()
		if locks != services || locks < 3 || locks > 20 {
			t.Errorf("%d and %d calls in ten intervals", locks, services)
		}
	})
}
