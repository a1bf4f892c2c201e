package election

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

// Even without another candidate, ObserveLive detects that the leader has died,
// before or during the call. It doesn't mistake a live leader with old timestamps
// for a dead one.
func TestObserveLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := fakestore.New()
		lead := func(value string) (*session.Session, *fakestore.Client) {
			p := sessiontest.Start(t, st)
			if _, err := Campaign(t.Context(), p.Session, "x", value); err != nil {
				t.Fatal(err)
			}
			return p.Session, p.Client
		}
		// observe calls then() after ten seconds. After a minute it returns what an
		// observer has seen.
		observe := func(then func()) string {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var seen []string
			time.AfterFunc(10*time.Second, then)
			for l, err := range ObserveLive(ctx, st.Client(), "x") {
				if err == nil {
					seen = append(seen, fmt.Sprint(l.Value, l.Term != 0))
				} else if !errors.Is(err, context.DeadlineExceeded) {
					t.Error(err)
				}
			}
			return strings.Join(seen, " ")
		}
		_, first := lead("a")
		if got, want := observe(first.Cut), "atrue false"; got != want {
			t.Errorf("the leader died during the call: %s, want %s", got, want)
		}
		_, second := lead("b")
		second.Cut()
		synctest.Sleep(time.Minute)
		if got, want := observe(func() {}), "false"; got != want {
			t.Errorf("the leader died before the call: %s, want %s", got, want)
		}
		st.Stamp(func() time.Time { return time.Now().Add(-time.Hour) })
		third, _ := lead("c")
		if got, want := observe(func() {}), "ctrue"; got != want {
			t.Errorf("the store's clock is behind: %s, want %s", got, want)
		}
		third.Close()
		if got, want := observe(func() { lead("d") }), "false dtrue"; got != want {
			t.Errorf("another leader follows: %s, want %s", got, want)
		}
		first.Heal()
		second.Heal()
	})
}
