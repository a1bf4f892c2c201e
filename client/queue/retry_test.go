package queue

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// A job that fails, kills its worker or takes too long is buried after its tries,
// with a pause between them, and the reason is recorded. After a kick it has all
// its tries again.
func TestBuryAfter(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "it is mostly hours of heartbeats")
	for reason, fail := range map[string]func(*sessiontest.Program, *Job) error{
		"no paper":                 func(p *sessiontest.Program, j *Job) error { return j.Fail(context.Background(), time.Hour, "no paper") },
		"its worker died":          func(p *sessiontest.Program, _ *Job) error { p.Client.Cut(); return nil },
		"did not finish it within": func(*sessiontest.Program, *Job) error { return nil },
	} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			q := open(t, st.Client()).BuryAfter(2, time.Hour)
			ctx := t.Context()
			put(t, q, "a", TTR(10*time.Minute))
			keeper := sessiontest.Start(t, st)
			reserveNone(t, q, keeper)
			for round := range 2 {
				for try := range 2 {
					p := sessiontest.Start(t, st)
					began := time.Now()
					j := reserve(t, open(t, p.Client).BuryAfter(2, time.Hour), p, "a", 2*time.Hour)
					if waited := time.Since(began); (waited >= 30*time.Minute) != (try == 1) || j.Tries != try+1 {
						t.Errorf("%s: round %d, try %d after %v", reason, round, j.Tries, waited)
					}
					if err := fail(p, j); err != nil {
						t.Error(err)
					}
					time.Sleep(20 * time.Minute)
					p.Client.Heal()
				}
				m, err := q.Peek(ctx, Buried)
				if err != nil || !strings.Contains(m.Reason, reason) || m.Tries != 2 {
					t.Errorf("%s: buried job %+v, %v", reason, m, err)
				}
				if err := q.KickJob(ctx, m.ID); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// reserveNone starts the keeper of the queue in the session of p.
func reserveNone(t *testing.T, q *Queue, p *sessiontest.Program) {
	t.Helper()
	j := reserve(t, q, p, "a", time.Second)
	if err := j.Return(t.Context()); err != nil {
		t.Error(err)
	}
}

// Files of a release without BuryAfter stay readable, and that release can read
// today's files: it ignores the additional fields of the header.
func TestOldFiles(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		q := open(t, st.Client())
		p := sessiontest.Start(t, st)
		st.Set("/queue/x/buried/0001-000000000001-A", "{\"v\":1,\"tries\":5,\"ttr_ms\":120000}\nbody")
		m, err := q.Peek(t.Context(), Buried)
		if err != nil || string(m.Body) != "body" || m.Tries != 5 || m.Reason != "" {
			t.Errorf("%+v, %v", m, err)
		}
		if n, err := q.Kick(t.Context(), 1); n != 1 || err != nil {
			t.Error(n, err)
		}
		reserve(t, q.BuryAfter(3, time.Minute), p, "body", time.Second)
		f := st.Files("/queue/x/reserved/*")
		if len(f) != 1 || string(f[0].Value) != "{\"v\":1,\"tries\":1,\"ttr_ms\":120000,\"max_tries\":3,\"pause_ms\":60000}\nbody" {
			t.Errorf("%v", f)
		}
	})
}

// Delete and KickJob find a job by its id, and report its absence.
func TestByID(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		q := open(t, st.Client())
		p := sessiontest.Start(t, st)
		ctx := t.Context()
		put(t, q, "a")
		job := reserve(t, q, p, "a", time.Second)
		for _, err := range []error{q.Delete(ctx, job.ID), q.KickJob(ctx, job.ID), q.Delete(ctx, "a/b"), q.Delete(ctx, "*")} {
			if !errors.Is(err, ErrEmpty) {
				t.Error(err)
			}
		}
		if err := job.Fail(ctx, time.Hour, "x"); err != nil {
			t.Error(err)
		}
		for m, err := range q.Jobs(ctx, Delayed) {
			if err != nil || m.ID != job.ID || m.Reason != "x" {
				t.Error(m, err)
			}
		}
		if err := q.Delete(ctx, job.ID); err != nil {
			t.Error(err)
		}
		check(t, q, Stats{})
		if err := job.Done(ctx); !errors.Is(err, session.ErrLost) {
			t.Error(err)
		}
	})
}
