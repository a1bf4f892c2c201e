package once

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

const ttl = sessiontest.TTL

// runLog records the calls to fn: which program ran it, and after how many minutes.
type runLog struct {
	mu       sync.Mutex
	began    time.Time
	list     []string
	due      []time.Duration // from began, of each attempt of job
	running  int
	duration time.Duration
	err      error
}

func (r *runLog) start(t *testing.T, p *sessiontest.Program, name string, period time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		err := Every(ctx, p.Session, "x", period, func(ctx context.Context, l *Turn) error {
			r.mu.Lock()
			r.list = append(r.list, fmt.Sprint(name, int(time.Since(r.began)/time.Minute)))
			r.running++
			if r.running > 1 {
				t.Error("two runs at the same time")
			}
			r.mu.Unlock()
			defer func() {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.running--
			}()
			select {
			case <-time.After(r.duration):
				return r.err
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		if !errors.Is(err, context.Canceled) && !errors.Is(err, session.ErrClosed) {
			t.Error(err)
		}
	}()
	synctest.Wait()
	return func() { cancel(); <-done }
}

func (r *runLog) expect(t *testing.T, want string) {
	t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := strings.Join(r.list, " "); got != want {
		t.Errorf("runs %q, want %q", got, want)
	}
	r.list = nil
}

// One of two programs runs fn every hour. When it stops, the other continues. After
// both have been stopped for several hours, fn runs only once for all missed hours.
func TestEvery(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		r := &runLog{began: time.Now(), duration: time.Second, err: errors.New("no paper")}
		a, b := sessiontest.Start(t, st), sessiontest.Start(t, st)
		stopA := r.start(t, a, "a", time.Hour)
		stopB := r.start(t, b, "b", time.Hour)
		synctest.Sleep(150 * time.Minute)
		r.expect(t, "a0 a60 a120")
		if f := st.Files("/once/x"); len(f) != 1 || !strings.Contains(string(f[0].Value), `"error":"no paper"`) {
			t.Errorf("%v", f)
		}
		stopA()
		synctest.Sleep(time.Hour)
		r.expect(t, "b180")
		stopB()
		time.Sleep(5 * time.Hour)
		defer r.start(t, a, "a", time.Hour)()
		synctest.Sleep(time.Hour)
		r.expect(t, "a510 a540")
	})
}

// If a program dies during a run, the next program repeats it. A completed run is
// not repeated.
func TestEveryDeath(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		r := &runLog{began: time.Now(), duration: 10 * time.Minute}
		a, b := sessiontest.Start(t, st), sessiontest.Start(t, st)
		defer r.start(t, a, "a", time.Hour)()
		defer r.start(t, b, "b", time.Hour)()
		time.Sleep(5 * time.Minute)
		a.Client.Cut()
		synctest.Sleep(time.Hour)
		r.expect(t, "a0 b5")
		a.Client.Heal()
		time.Sleep(20 * time.Minute)
		b.Client.Cut()
		synctest.Sleep(10 * time.Minute)
		r.expect(t, "b65")
		synctest.Sleep(40 * time.Minute)
		r.expect(t, "a125")
		b.Client.Heal()
	})
}

// job starts a program that runs a job, and records its attempts in list.
func (r *runLog) job(t *testing.T, st *fakestore.Store, name string, j Job) (stop func()) {
	p := sessiontest.Start(t, st)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	j.Run = func(_ context.Context, a *Attempt) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.list = append(r.list, fmt.Sprint(name, int(time.Since(r.began)/time.Minute), "#", a.Try))
		r.due = append(r.due, a.Due.Sub(r.began))
		a.Output = "the end"
		return r.err
	}
	go func() {
		defer close(done)
		if err := Run(ctx, p.Session, "x", j); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}()
	synctest.Wait()
	return func() { cancel(); <-done }
}

// A failed run is tried again on the next machine. Only a runs at first. After the
// last attempt, the next run is due on schedule.
func TestTries(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		r := &runLog{began: time.Now(), err: errors.New("no paper")}
		hourly, err := Period(time.Hour)
		var log []string // one program at a time leads and logs
		j := Job{Schedule: schedule(t, hourly, err), Tries: 3, Retry: 5 * time.Minute, Log: func(text string) { log = append(log, text) }}
		defer r.job(t, st, "a", j)()
		defer r.job(t, st, "b", j)()
		synctest.Sleep(90 * time.Minute)
		r.expect(t, "a0#1 a5#2 b10#3 b60#1 a65#2 b70#3")
		if want := []time.Duration{0, 0, 0, time.Hour, time.Hour, time.Hour}; !slices.Equal(r.due, want) {
			t.Errorf("due at %v, want %v", r.due, want)
		}
		if len(log) != 6 || log[2] != "attempt 3 of 3 failed: no paper" {
			t.Errorf("log %q", log)
		}
		list, err := List(t.Context(), st.Client())
		if err != nil || len(list) != 1 {
			t.Fatal(list, err)
		}
		if s := list[0]; s.Name != "x" || s.Error != "no paper" || s.Output != "the end" || !s.Succeeded.IsZero() || s.Next.Sub(r.began) != 2*time.Hour {
			t.Errorf("%+v", s)
		}
	})
}

// A job whose only program tries it again has that program at every rev. Now and List would
// otherwise say that no program runs it.
func TestTriesOfOneProgram(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		r := &runLog{began: time.Now(), err: errors.New("no paper")}
		hourly, err := Period(time.Hour)
		defer r.job(t, st, "a", Job{Schedule: schedule(t, hourly, err), Tries: 3, Retry: 5 * time.Minute})()
		synctest.Sleep(90 * time.Minute)
		r.expect(t, "a0#1 a5#2 a10#3 a60#1 a65#2 a70#3")
		for _, ev := range st.Log() {
			if ev.Del && strings.HasPrefix(ev.Path, livestate.EntryDir(lockName("x"))+"/") {
				t.Errorf("the job has no program at rev %d", ev.Rev)
			}
		}
	})
}

// Now runs a job immediately, and does not change its schedule.
func TestNow(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		r := &runLog{began: time.Now()}
		daily, err := At("02:30", time.UTC)
		j := Job{Schedule: schedule(t, daily, err)}
		if _, err := Now(t.Context(), st.Client(), "x"); !errors.Is(err, ErrNoProgram) {
			t.Error(err)
		}
		defer r.job(t, st, "a", j)()
		time.Sleep(time.Hour)
		s, err := Now(t.Context(), st.Client(), "x")
		if err != nil || s.Output != "the end" || s.Began.Sub(r.began) < time.Hour || s.Next.Sub(r.began) != 150*time.Minute {
			t.Errorf("%+v, %v", s, err)
		}
		synctest.Sleep(2 * time.Hour)
		r.expect(t, "a60#1 a150#1")
	})
}

// Now waits for a first leader that has not created the job's file yet.
func TestNowAtStart(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		first, err := election.Campaign(t.Context(), sessiontest.Start(t, st).Session, lockName("x"), "")
		if err != nil {
			t.Fatal(err)
		}
		r := &runLog{began: time.Now()}
		daily, err := At("02:30", time.UTC)
		defer r.job(t, st, "a", Job{Schedule: schedule(t, daily, err)})()
		time.AfterFunc(time.Second, func() { first.Resign(t.Context()) })
		if s, err := Now(t.Context(), st.Client(), "x"); err != nil || s.Output != "the end" {
			t.Errorf("%+v, %v", s, err)
		}
	})
}

// The file of an older release determines when the next run is due. A run that is
// recorded in the future delays the next one by at most a period, even if the
// programs restart more often.
func TestOldFile(t *testing.T) {
	need.Slow(t)
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		r := &runLog{began: time.Now()}
		hourly, err := Period(time.Hour)
		j := Job{Schedule: schedule(t, hourly, err)}
		st.Set("/once/x", r.began.Add(-20*time.Minute).UTC().Format(`{"v":1,"due":"2006-01-02T15:04:05Z","took_ms":5,"host":"old"}`))
		stop := r.job(t, st, "a", j)
		synctest.Sleep(time.Hour)
		r.expect(t, "a40#1")
		stop()
		st.Set("/once/x", `{"v":1,"due":"2099-01-02T15:04:05Z","took_ms":5,"host":"wrong"}`)
		for range 4 {
			stop := r.job(t, st, "b", j)
			time.Sleep(25 * time.Minute)
			stop()
		}
		r.expect(t, "b120#1")
	})
}

// By the store's clock and by the last run, this machine's clock is behind.
func TestClockBehind(t *testing.T) {
	for _, c := range []struct {
		behind time.Duration
		want   string
	}{
		{30 * time.Minute, "a90#1"},    // it reaches the last run, like a clock that is set
		{500_000 * time.Hour, "a80#1"}, // it stays wrong, but an hour has passed since the request
	} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			r := &runLog{began: time.Now()}
			st.Stamp(func() time.Time { return time.Now().Add(c.behind) })
			st.Set("/once/x", fmt.Sprintf(`{"v":1,"due":%q}`, r.began.Add(c.behind).Format(time.RFC3339)))
			defer r.job(t, st, "a", Job{Schedule: period(time.Hour)})()
			synctest.Sleep(20 * time.Minute)
			if f := st.Files("/once/x")[0]; !parseRecord(f.Value).Due.Equal(r.began.Add(c.behind)) {
				t.Errorf("the last run was replaced by %s", f.Value)
			}
			if _, err := Now(t.Context(), st.Client(), "x"); err != nil {
				t.Fatal(err)
			}
			r.expect(t, "a20#1")
			synctest.Sleep(80 * time.Minute)
			r.expect(t, c.want)
		})
	}
}

// All clocks were ahead during the last run, and the store's time never goes back.
func TestRestartsDoNotProlongWaitForClock(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		r := &runLog{began: time.Now()}
		st.Stamp(func() time.Time { return r.began.AddDate(100, 0, 0) })
		st.Set("/once/x", `{"v":1,"due":"2099-01-02T15:04:05Z"}`)
		for range 5 {
			stop := r.job(t, st, "a", Job{Schedule: period(time.Hour)})
			time.Sleep(25 * time.Minute)
			stop()
		}
		r.expect(t, "a60#1 a120#1")
	})
}

func TestBadInput(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		if err := Every(t.Context(), p.Session, "a/b", time.Hour, nil); !errors.Is(err, ErrBadName) {
			t.Error(err)
		}
		if err := Every(t.Context(), p.Session, "a", time.Millisecond, nil); !errors.Is(err, ErrBadPeriod) {
			t.Error(err)
		}
		if err := Run(t.Context(), p.Session, "a", Job{}); !errors.Is(err, ErrBadSchedule) {
			t.Error(err)
		}
		if err := Run(t.Context(), p.Session, "a", Job{Schedule: period(time.Hour)}); err == nil {
			t.Error("a job without a function is accepted")
		}
		if _, err := At("02:30", nil); !errors.Is(err, ErrBadSchedule) {
			t.Error(err)
		}
	})
}

// A hundred callers in ten programs compute a value once. While it is computed
// again, the others get the old value. If the program that computes the value dies,
// another program computes it.
func TestValue(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		var mu sync.Mutex
		made := 0
		var programs []*sessiontest.Program
		var dead *sessiontest.Program
		for range 10 {
			programs = append(programs, sessiontest.Start(t, st))
		}
		get := func(p *sessiontest.Program) (string, time.Duration) {
			began := time.Now()
			got, err := Value(t.Context(), p.Session, "/cache/e", time.Minute, func(ctx context.Context) ([]byte, error) {
				mu.Lock()
				made++
				n := made
				mu.Unlock()
				select {
				case <-time.After(3 * time.Second):
					return fmt.Append(nil, n), nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			})
			if err != nil && p != dead {
				t.Error(err)
			}
			return string(got), time.Since(began)
		}
		all := func() (values map[string]int, slowest time.Duration) {
			values = make(map[string]int)
			var wg sync.WaitGroup
			for i := range 100 {
				wg.Go(func() {
					v, took := get(programs[i%10])
					mu.Lock()
					defer mu.Unlock()
					values[v]++
					if v == "1" {
						slowest = max(slowest, took)
					}
				})
			}
			wg.Wait()
			return values, slowest
		}
		if v, _ := all(); v["1"] != 100 || made != 1 {
			t.Error("first call:", v, made)
		}
		synctest.Sleep(2 * time.Minute)
		if v, slowest := all(); v["1"] != 99 || v["2"] != 1 || slowest > 100*time.Millisecond {
			t.Error("after it has expired:", v, slowest)
		}
		time.Sleep(2 * time.Minute)
		dead = programs[0]
		go get(dead)
		synctest.Wait()
		dead.Client.Cut()
		time.Sleep(2 * ttl)
		if v, _ := get(programs[1]); v != "4" || made != 4 {
			t.Error("after the program died:", v, made)
		}
		dead.Client.Heal()
	})
}

// If fn fails, Value returns the old value and the error.
func TestValueError(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		ours := errors.New("ours")
		fail := func(context.Context) ([]byte, error) { return nil, ours }
		if v, err := Value(t.Context(), p.Session, "/v", time.Minute, fail); v != nil || !errors.Is(err, ours) {
			t.Error(v, err)
		}
		st.Set("/v", "old")
		time.Sleep(time.Hour)
		if v, err := Value(t.Context(), p.Session, "/v", time.Minute, fail); string(v) != "old" || !errors.Is(err, ours) {
			t.Error(v, err)
		}
	})
}
