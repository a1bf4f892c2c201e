package queue

import (
	"context"
	"errors"
	"iter"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

const ttl = sessiontest.TTL

func open(t *testing.T, st session.Store) *Queue {
	t.Helper()
	q, err := Open(st, "x")
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func put(t *testing.T, q *Queue, body string, opts ...Option) {
	t.Helper()
	if _, err := q.Put(t.Context(), []byte(body), opts...); err != nil {
		t.Fatal(err)
	}
}

// reserve expects to get a job with the given body within a time limit.
func reserve(t *testing.T, q *Queue, p *sessiontest.Program, body string, within time.Duration) *Job {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	job, err := q.Reserve(ctx, p.Session)
	if err != nil {
		t.Fatalf("%q: %v", body, err)
	}
	if string(job.Body) != body {
		t.Fatalf("job %q, want %q", job.Body, body)
	}
	return job
}

func check(t *testing.T, q *Queue, want Stats) {
	t.Helper()
	if got, err := q.Stats(t.Context()); err != nil || got != want {
		t.Errorf("%+v, %v, want %+v", got, err, want)
	}
}

// Each operation moves jobs to the expected state, and no files remain at the end.
func TestVerbs(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		q := open(t, st.Client())
		p := sessiontest.Start(t, st)
		ctx := t.Context()
		put(t, q, "second")
		put(t, q, "third\nwith two lines")
		put(t, q, "first", Priority(0))
		put(t, q, "later", Delay(time.Hour))
		check(t, q, Stats{Ready: 3, Delayed: 1})
		first := reserve(t, q, p, "first", time.Second)
		second := reserve(t, q, p, "second", time.Second)
		third := reserve(t, q, p, "third\nwith two lines", time.Second)
		check(t, q, Stats{Reserved: 3, Delayed: 1})
		if err := errors.Join(first.Done(ctx), second.Release(ctx, time.Minute), third.Bury(ctx)); err != nil {
			t.Error(err)
		}
		for _, j := range []*Job{first, second, third} {
			if err := j.Done(ctx); !errors.Is(err, session.ErrLost) || j.Context().Err() == nil {
				t.Error("Done succeeded twice:", err)
			}
		}
		check(t, q, Stats{Delayed: 2, Buried: 1})
		if m, err := q.Peek(ctx, Buried); err != nil || m.ID != third.ID || m.Tries != 1 {
			t.Error(m, err)
		}
		if _, err := q.Peek(ctx, Ready); !errors.Is(err, ErrEmpty) {
			t.Error(err)
		}
		if j := reserve(t, q, p, "second", 61*time.Second); j.Tries != 2 || j.ID != second.ID || j.Done(ctx) != nil {
			t.Error(j.Message)
		}
		for _, want := range []int{1, 1, 0} { // a buried job, a delayed job, no job
			if n, err := q.Kick(ctx, 10); n != want || err != nil {
				t.Error(n, err)
			}
		}
		put(t, q, "last", Priority(MaxPriority))
		for _, body := range []string{"third\nwith two lines", "later", "last"} {
			if err := reserve(t, q, p, body, time.Second).Done(ctx); err != nil {
				t.Error(err)
			}
		}
		st.Set("/queue/x/ready/by-hand", "no header")
		reserve(t, q, p, "no header", time.Second).Done(ctx)
		p.Close()
		if left := append(st.Files("/queue/**"), st.Files("/lock/**")...); len(left) > 0 {
			t.Error("remaining files:", left)
		}
	})
}

// A job becomes ready again: after the TTL if its worker is lost, at once if the
// worker's session is closed, and after the time to run if the worker is too slow.
// In all cases the worker can no longer finish the job.
func TestComesBack(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		q := open(t, st.Client())
		ctx := t.Context()
		put(t, q, "a", TTR(10*time.Minute))
		lost := sessiontest.Start(t, st)
		closed := sessiontest.Start(t, st)
		slow := sessiontest.Start(t, st)
		last := sessiontest.Start(t, st)

		job := reserve(t, open(t, lost.Client), lost, "a", time.Second)
		lost.Client.Cut()
		next := reserve(t, q, closed, "a", 2*ttl+2*time.Second)
		if !errors.Is(context.Cause(job.Context()), session.ErrLost) {
			t.Error("wrong cause after the session was lost:", context.Cause(job.Context()))
		}
		lost.Client.Heal()
		if err := job.Done(ctx); !errors.Is(err, session.ErrLost) {
			t.Error(err)
		}

		closed.Close()
		synctest.Wait() // the context is cancelled by a goroutine
		if next.Context().Err() == nil {
			t.Error("the job's context is active after its session was closed")
		}
		job = reserve(t, q, slow, "a", 2*time.Second)
		for range 3 {
			time.Sleep(8 * time.Minute)
			if err := job.Touch(ctx); err != nil || job.Context().Err() != nil {
				t.Error(err, job.Context().Err())
			}
		}
		began := time.Now()
		job2 := reserve(t, q, last, "a", time.Hour)
		if took := time.Since(began); took < 10*time.Minute || job.Context().Err() == nil {
			t.Error("reserved by another worker after", took)
		}
		if err := job.Touch(ctx); !errors.Is(err, session.ErrLost) {
			t.Error(err)
		}
		if err := job2.Done(ctx); err != nil || job2.Tries != 4 {
			t.Error(err, job2.Tries)
		}
	})
}

// Waiting workers get jobs in order, one job each. If the first worker is
// disconnected, the next one gets the job.
func TestWaiting(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		q := open(t, st.Client())
		ctx := t.Context()
		got := make(chan int, 10)
		var programs []*sessiontest.Program
		for i := range 5 {
			p := sessiontest.Start(t, st)
			programs = append(programs, p)
			mine := open(t, p.Client)
			go func() {
				if j, err := mine.Reserve(ctx, p.Session); err == nil {
					got <- i
					j.Done(ctx)
				}
			}()
			synctest.Wait()
		}
		synctest.Sleep(10 * ttl)
		check(t, q, Stats{Waiting: 5})
		for want := range 2 {
			put(t, q, "a")
			if i := <-got; i != want {
				t.Errorf("worker %d got job %d", i, want)
			}
		}
		programs[2].Client.Cut()
		put(t, q, "c")
		began := time.Now()
		if c := <-got; c != 3 || time.Since(began) > 2*ttl {
			t.Error(c, time.Since(began))
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if _, err := q.Reserve(ctx, programs[0].Session); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		programs[2].Client.Heal()
	})
}

func TestBadInput(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		if _, err := Open(st.Client(), "a/b"); !errors.Is(err, ErrBadName) {
			t.Error(err)
		}
		q := open(t, st.Client())
		for _, opt := range []Option{Priority(-1), Priority(MaxPriority + 1), Delay(-1), TTR(time.Millisecond)} {
			if _, err := q.Put(t.Context(), nil, opt); !errors.Is(err, ErrBadJob) {
				t.Error(err)
			}
		}
		if _, err := q.Put(t.Context(), []byte(strings.Repeat("x", MaxBody+1))); !errors.Is(err, ErrBadJob) {
			t.Error(err)
		}
	})
}

// Jobs stay in order when the store is restored from a backup, which increases revs
// by a lot.
func TestOrdered(t *testing.T) {
	last := ""
	for _, rev := range []int64{
		1, 999, 123456789, 51_432_600_000_012, 99_999_900_000_012, 100_000_000_000_012,
		999_999_900_000_012, 1_000_000_000_000_000, math.MaxInt64,
	} {
		if s := sortableRev(rev); s <= last {
			t.Errorf("%d is %q, after %q", rev, s, last)
		} else {
			last = s
		}
	}
}

// interruptedStore calls before at the start of each walk.
type interruptedStore struct {
	session.Store
	before func()
}

func (s interruptedStore) Walk(ctx context.Context, glob string, opts ...client.ReadOption) iter.Seq2[client.File, error] {
	s.before()
	return s.Store.Walk(ctx, glob, opts...)
}

func TestStatsCountsMovingJobOnce(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		q := open(t, st.Client())
		p := sessiontest.Start(t, st)
		put(t, q, "a")
		var held *Job
		move := func() {
			if held == nil {
				held = reserve(t, q, p, "a", time.Second)
				return
			}
			if err := held.Release(t.Context(), 0); err != nil {
				t.Fatal(err)
			}
			held = nil
		}
		counter := open(t, interruptedStore{st.Client(), move})
		for range 20 {
			s, err := counter.Stats(t.Context())
			if err != nil || s.Ready+s.Reserved != 1 {
				t.Fatalf("Stats = %+v, %v, want one job", s, err)
			}
		}
	})
}
