package queue

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

// afterOutage calls fn with a job whose context an outage has just cancelled. The session has
// outlasted that outage.
func afterOutage(t *testing.T, fn func(t *testing.T, q *Queue, job *Job)) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		q := open(t, p.Client)
		put(t, q, "a", TTR(time.Hour))
		job := reserve(t, q, p, "a", time.Second)
		p.Client.Cut()
		<-job.Context().Done()
		p.Client.Heal()
		synctest.Wait()
		fn(t, q, job)
	})
}

// The worker has a TTL to stop, and then the job comes back as it was put. Done with the context
// that has aborted the work must not delete it.
func TestJobReturnsAfterOutage(t *testing.T) {
	afterOutage(t, func(t *testing.T, q *Queue, job *Job) {
		clear(job.Body)
		if err := job.Done(job.Context()); err == nil {
			t.Error("Done has succeeded")
		}
		synctest.Sleep(sessiontest.TTL - time.Second)
		check(t, q, Stats{Reserved: 1})
		synctest.Sleep(2 * time.Second)
		if m, err := q.Peek(t.Context(), Ready); err != nil || m.Tries != 1 || m.Reason != noContact || string(m.Body) != "a" {
			t.Errorf("%+v, %v; want the job with a failed try", m, err)
		}
	})
}

func TestTouchKeepsJobAfterOutage(t *testing.T) {
	afterOutage(t, func(t *testing.T, q *Queue, job *Job) {
		if err := job.Touch(t.Context()); err != nil {
			t.Error(err)
		}
		synctest.Sleep(time.Minute)
		if err := job.Done(t.Context()); err != nil {
			t.Error(err)
		}
		check(t, q, Stats{})
	})
}

// The limit of a last try reaches the store even if that takes much of the time to run.
func TestBuryAfterInSlowStore(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		q := open(t, p.Client)
		put(t, q, "a", TTR(time.Second))
		p.Client.Delay(300 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		runs := 0
		_ = q.BuryAfter(2, 0).Work(ctx, p.Session, 0, func(ctx context.Context, _ *Job) error {
			runs++
			<-ctx.Done()
			return ctx.Err()
		})
		if runs != 2 {
			t.Errorf("%d runs, want 2", runs)
		}
		check(t, q, Stats{Buried: 1})
	})
}

// A job that is lost before Reserve returns it has not been tried.
func TestJobLostDuringReservation(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		q := open(t, p.Client)
		put(t, q, "a", TTR(time.Second))
		p.Client.Delay(1100 * time.Millisecond)
		time.AfterFunc(time.Minute, func() { p.Client.Delay(0) })
		job := reserve(t, q.BuryAfter(1, 0), p, "a", 2*time.Minute)
		if err := job.Context().Err(); err != nil {
			t.Error("Reserve has returned a lost job:", context.Cause(job.Context()))
		}
	})
}
