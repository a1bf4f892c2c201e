package election

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

func checkLeader(t *testing.T, st *fakestore.Store, want string) {
	t.Helper()
	l, err := Current(t.Context(), st.Client(), "x")
	if err != nil || l.Value != want || (l.Term == 0) != (want == "") {
		t.Errorf("Current = %+v, %v; want %q", l, err, want)
	}
}

// The calls of a former leader report the loss, also with the context that the loss has cancelled.
func TestFormerLeadersCalls(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		l := campaign(t, p, "p")
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := l.Set(cancelled, "/a", nil); !errors.Is(err, context.Canceled) || errors.Is(err, session.ErrLost) {
			t.Errorf("a leader's cancelled Set = %v, want only the cancellation", err)
		}

		// This write may have been applied, which ErrLost would deny.
		p.Client.Fault(func(string, string) fakestore.Fault { return fakestore.LoseReply })
		_, err := l.Set(l.Context(), "/a", nil)
		if l.Valid() || !errors.Is(err, client.ErrUnknownOutcome) || errors.Is(err, session.ErrLost) {
			t.Errorf("Set during the loss = %v, want only an unknown outcome", err)
		}

		_, setErr := l.Set(l.Context(), "/b", nil)
		for name, err := range map[string]error{
			"Set": setErr, "Proclaim": l.Proclaim(l.Context(), "q"), "Check": l.Check(l.Context()), "Check in the outage": l.Check(t.Context()),
		} {
			if !errors.Is(err, session.ErrLost) || !errors.Is(err, context.Cause(l.Context())) {
				t.Errorf("%s = %v, want ErrLost with its reason", name, err)
			}
		}
		if files := st.Files("/b"); len(files) > 0 {
			t.Error("a former leader has written", files)
		}
	})
}

// A program need not call Resign after a loss. Its text goes with its entry, and never takes the
// text of the next leader along.
func TestLostTermIsRetracted(t *testing.T) {
	for name, lose := range map[string]func(*fakestore.Store, *sessiontest.Program, *Leadership){
		"outage": func(_ *fakestore.Store, p *sessiontest.Program, l *Leadership) {
			p.Client.Cut()
			time.Sleep(ttl)
			p.Client.Heal()
			time.Sleep(time.Second)
			_ = l.Proclaim(context.Background(), "late") // the store accepts it while the entry exists
		},
		"expired session": func(st *fakestore.Store, p *sessiontest.Program, _ *Leadership) { st.Del(session.PathOf(p.ID())) },
		"deleted entry":   func(st *fakestore.Store, _ *sessiontest.Program, l *Leadership) { st.Del(l.Path()) },
	} {
		for _, next := range []string{"", "next"} {
			t.Run(name+" "+next, func(t *testing.T) {
				fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
					p := sessiontest.Start(t, st)
					l := campaign(t, p, "p")
					checkLeader(t, st, "p")
					p.Client.Delay(time.Millisecond) // so that the next leader is first
					lose(st, p, l)
					if next != "" {
						campaign(t, sessiontest.Start(t, st), next)
					}
					synctest.Sleep(2 * ttl)
					checkLeader(t, st, next)
				})
			})
		}
	}
}

func TestCurrentRejectsOtherNames(t *testing.T) {
	st := fakestore.New()
	st.Set("/lock/web/val/1", "{}") // as doozer run writes it
	for name, want := range map[string]error{"*": ErrBadName, "web": client.ErrIsDir} {
		if _, err := Current(t.Context(), st.Client(), name); !errors.Is(err, want) {
			t.Errorf("Current(%q) = %v, want %v", name, err, want)
		}
	}
}
