package lockqueue

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

// After an outage, a holder loses its entry, unless it has asked to keep it.
func TestOutlastsOutage(t *testing.T) {
	for _, outlasts := range []bool{false, true} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			p := sessiontest.Start(t, st)
			g, err := Enter(t.Context(), p.Session, Spec{Name: "x", OutlastsOutage: outlasts})
			if err != nil {
				t.Fatal(err)
			}
			p.Client.Cut()
			synctest.Sleep(10 * sessiontest.TTL)
			p.Client.Heal()
			synctest.Sleep(3 * sessiontest.TTL)
			if remains := len(st.Files("/lock/x/e/*")) == 1; remains != outlasts {
				t.Errorf("with OutlastsOutage %t, the entry remains: %t", outlasts, remains)
			}
			if err := g.SetNote(g.Context(), "", nil); errors.Is(err, session.ErrLost) == outlasts {
				t.Errorf("with OutlastsOutage %t, a cancelled write returns: %v", outlasts, err)
			}
		})
	}
}
