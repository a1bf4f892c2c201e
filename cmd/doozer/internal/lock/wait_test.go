package lock

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/httpsession"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/runner"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/timing"
)

// waitFor waits as "doozer lock x --wait" does. It returns the time that this took.
func waitFor(t *testing.T, p *sessiontest.Program, wait time.Duration, opts ...lock.Option) (time.Duration, error) {
	env := &cli.Env{Subject: "x", Timeout: cli.TimeoutFlag{Limit: 5 * time.Second}}
	h := &holder{c: &command{env}, wait: wait}
	h.acquire = func(ctx context.Context, s *session.Session, try bool) (hold, error) {
		if try {
			return lock.Try(ctx, s, "x", opts...)
		}
		return lock.Acquire(ctx, s, "x", opts...)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
	defer cancel()
	began := time.Now()
	_, err := h.awaitHold(ctx, p.Session)
	return time.Since(began), err
}

// addDeadHolder gives x a holder with a TTL of an hour, which has been silent for 40 minutes.
func addDeadHolder(t *testing.T, st *fakestore.Store, opts ...lock.Option) {
	t.Helper()
	dead := sessiontest.Start(t, st, session.TTL(time.Hour))
	if _, err := lock.Acquire(t.Context(), dead.Session, "x", opts...); err != nil {
		t.Fatal(err)
	}
	dead.Client.Cut()
	time.Sleep(40 * time.Minute)
}

// The wait is far longer than the waiter's TTL, but shorter than the dead holder's. It counts
// toward that TTL.
func TestWaitPassesDeadHolderWithLongTTL(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		addDeadHolder(t, st)
		took, err := waitFor(t, sessiontest.Start(t, st), 10*time.Minute)
		if err != nil || took > 63*time.Minute {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// Each wait runs out while the next one is in the queue. So only the sweep ends the holder.
func TestOverlappingWaitsPassDeadHolder(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		dead := sessiontest.Start(t, st, session.TTL(6*time.Second))
		if _, err := lock.Acquire(t.Context(), dead.Session, "x"); err != nil {
			t.Fatal(err)
		}
		dead.Client.Cut()
		go httpsession.Sweep(t.Context(), st.Client(), func() bool { return true })
		var acquired atomic.Int64
		var jobs sync.WaitGroup
		for range 25 {
			p := sessiontest.Start(t, st)
			jobs.Go(func() {
				defer p.Close()
				if _, err := waitFor(t, p, 2500*time.Millisecond); err == nil {
					acquired.Add(1)
				}
			})
			time.Sleep(time.Second)
		}
		if acquired.Load() == 0 {
			t.Error("after a round of the sweep, no job has got the lock")
		}
		jobs.Wait()
	})
}

// A living reader would keep a writer waiting even after the dead reader has gone.
func TestWaitEndsBesideLivingReader(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		addDeadHolder(t, st, lock.Read())
		if _, err := lock.Acquire(t.Context(), sessiontest.Start(t, st).Session, "x", lock.Read()); err != nil {
			t.Fatal(err)
		}
		var first sync.WaitGroup
		defer first.Wait()
		p := sessiontest.Start(t, st)
		first.Go(func() { _, _ = waitFor(t, p, time.Minute, lock.Write()) })
		synctest.Wait()

		took, err := waitFor(t, sessiontest.Start(t, st), time.Second, lock.Write())
		if fmt.Sprint(err) != "not acquired within 1s" || took > 2*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// Each read counts toward the limit of an access rule.
func TestWaitReadsHoldersOnce(t *testing.T) {
	const holders = 50
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		for range holders {
			p := sessiontest.Start(t, st, session.TTL(time.Hour))
			if _, err := lock.Acquire(t.Context(), p.Session, "x", lock.Limit(holders)); err != nil {
				t.Fatal(err)
			}
		}
		p := sessiontest.Start(t, st)
		before := st.Count().Gets
		if _, err := waitFor(t, p, time.Millisecond, lock.Limit(holders)); err == nil {
			t.Fatal("the semaphore has one holder too many")
		}
		if n := st.Count().Gets - before; n >= 2*holders {
			t.Errorf("%d reads for %d holders", n, holders)
		}
	})
}

// The wait runs out before the store has responded.
func TestShortWaitFindsLockHeld(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		env := &cli.Env{Subject: "x", Timeout: cli.TimeoutFlag{Limit: 5 * time.Second}}
		h := &holder{c: &command{env}, wait: time.Millisecond}
		h.acquire = func(ctx context.Context, _ *session.Session, try bool) (hold, error) {
			if try {
				return nil, lockqueue.ErrHeld
			}
			<-ctx.Done()
			return nil, client.ErrUnreachable
		}
		_, err := h.awaitHold(t.Context(), sessiontest.Start(t, st).Session)
		if fmt.Sprint(err) != "not acquired within 1ms" {
			t.Error(err)
		}
	})
}

func TestWaitTakesFreeSlotBesideDeadHolder(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		addDeadHolder(t, st, lock.Limit(2))
		live := sessiontest.Start(t, st)
		if _, err := lock.Acquire(t.Context(), live.Session, "x", lock.Limit(2)); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(5*time.Second, func() { live.Close() })
		took, err := waitFor(t, sessiontest.Start(t, st), 10*time.Minute, lock.Limit(2))
		if err != nil || took > 6*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// The outage begins during the wait, just before its end, or during the last try.
func TestWaitEndsInOutage(t *testing.T) {
	const wait = 30 * time.Second
	for _, outage := range []time.Duration{5 * time.Second, wait - time.Second, 2 * wait} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			addDeadHolder(t, st)
			p := sessiontest.Start(t, st)
			time.AfterFunc(outage, p.Client.Cut)
			took, err := waitFor(t, p, wait)
			if fmt.Sprint(err) != "not acquired within 30s" || took > max(wait, outage+p.TTL()) {
				t.Errorf("outage at %v: after %v: %v", outage, took, err)
			}
		})
	}
}

// The wait runs out at each step of an acquisition.
func TestShortWaitGetsFreeLock(t *testing.T) {
	const delay = 100 * time.Millisecond
	for wait := delay / 4; wait < 5*delay; wait += delay / 2 {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			p := sessiontest.Start(t, st)
			p.Client.Delay(delay)
			if _, err := waitFor(t, p, wait); err != nil {
				t.Errorf("wait of %v: %v", wait, err)
			}
		})
	}
}

func TestWaitEndsBehindDeadHolderAndWaiter(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		addDeadHolder(t, st)
		go lock.Acquire(t.Context(), sessiontest.Start(t, st).Session, "x")
		synctest.Wait()
		took, err := waitFor(t, sessiontest.Start(t, st), time.Second)
		if fmt.Sprint(err) != "not acquired within 1s" || took > 2*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// The withdrawal and the closing of the session share one timeout.
func TestWaitEndsAtFrozenNode(t *testing.T) {
	// The real verb handles signals, which is impossible in simulated time.
	register := func(env *cli.Env, root *cobra.Command) {
		h := &holder{c: &command{env}, ttl: session.DefaultTTL, wait: 3 * time.Second}
		h.acquire = func(ctx context.Context, s *session.Session, _ bool) (hold, error) { return lock.Acquire(ctx, s, "x") }
		env.Add(root, cli.Verb{Use: "queue-up", Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			return h.withSession(ctx, nil, func(_ *client.Client, s *session.Session) error {
				_, err := h.awaitHold(ctx, s)
				return err
			})
		}})
	}
	clitest.Of(register).OnCluster(t, doozertest.Options{Nodes: 1}, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/lock/x/e/by-hand", "")
		time.AfterFunc(time.Second, n.Cluster.Leader().Freeze)
		defer n.Cluster.Heal()
		began := time.Now()
		inv := n.Do("", "queue-up")
		if took := time.Since(began); inv.Status != cli.StatusNotAcquired || took > 9*time.Second {
			t.Errorf("after %v: status %d", took, inv.Status)
		}
	})
}

func TestTimeoutLimitsWithdrawal(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		p.Client.Cut()
		h := &holder{c: &command{&cli.Env{Timeout: cli.TimeoutFlag{Limit: time.Second, Given: true}}}}
		began := time.Now()
		_, err := h.lastTry(t.Context(), p.Session)
		if took := time.Since(began); err == nil || took != time.Second {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// lateHeartbeats withholds the responses to regular heartbeats until a time.
type lateHeartbeats struct {
	session.Store
	until time.Time
}

func (s *lateHeartbeats) Txn(ctx context.Context, t client.Txn) (int64, error) {
	rev, err := s.Store.Txn(ctx, t)
	if t.MaxDelay > 0 {
		time.Sleep(time.Until(s.until))
	}
	return rev, err
}

// A waiter gets the lock just after an outage. Its guard must have no reason to stop the command.
func TestTurnAfterOutageLasts(t *testing.T) {
	const ttl = session.DefaultTTL
	step := time.Duration(need.Size(1100, 100)) * time.Millisecond
	for length := time.Duration(0); length <= 3*ttl; length += step {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			const holder = "/lock/x/e/by-hand"
			st.Set(holder, "")
			late := &lateHeartbeats{Store: st.Client(), until: time.Now().Add(length + 500*time.Millisecond)}
			s, err := session.Open(t.Context(), late, liveness.Guarded())
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			time.AfterFunc(length, func() { st.Del(holder) })
			lk, err := lock.Acquire(t.Context(), s, "x")
			if err != nil {
				t.Fatal(err)
			}
			if held, err := runner.AwaitMargin(t.Context(), s, lk); !held {
				t.Fatalf("outage of %v: the lock was lost at once (%v)", length, err)
			}
			for range 100 {
				if left := lk.Deadline() - s.Now(); left <= timing.Guarded(ttl).Term {
					t.Fatalf("outage of %v: only %v are left", length, left)
				}
				time.Sleep(ttl / 100)
			}
		})
	}
}

// A request can fail for the end of the wait before its context is done. The lock is then still
// reported as busy.
func TestWaitEndsInRequest(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		s := sessiontest.Start(t, st).Session
		h := &holder{c: &command{&cli.Env{Subject: "x"}}, wait: time.Millisecond}
		h.acquire = func(ctx context.Context, _ *session.Session, try bool) (hold, error) {
			if try {
				return nil, lockqueue.ErrHeld
			}
			time.Sleep(h.wait)
			return nil, context.DeadlineExceeded
		}
		for range 100 { // either timer may fire first
			if _, err := h.awaitHold(t.Context(), s); err == nil || err.Error() != h.notAcquired().Error() {
				t.Fatalf("%v, want %v", err, h.notAcquired())
			}
		}
	})
}

// If lock --keep fails, a lock that never expires may remain. The error must say so, and name its token.
func TestKeepWithoutReply(t *testing.T) {
	for _, interruptAfter := range []time.Duration{time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			p := sessiontest.Start(t, fakestore.New())
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var token int64
			h := &holder{c: &command{&cli.Env{Subject: "x"}}, keepsLock: true}
			h.acquire = func(ctx context.Context, s *session.Session, _ bool) (hold, error) {
				held, err := lock.Try(ctx, s, "x")
				if err != nil {
					t.Fatal(err)
				}
				token = held.Token()
				p.Client.Fault(func(_, _ string) fakestore.Fault { return fakestore.LoseReply })
				time.AfterFunc(interruptAfter, cancel)
				return held, nil
			}
			_, err := h.runWithHold(ctx, p.Session)
			if !errors.Is(err, client.ErrUnknownOutcome) || !strings.HasSuffix(cli.ErrorText(err), fmt.Sprint("--break ", token)) {
				t.Errorf("interrupted after %v: %v; want an unknown outcome and the token %d", interruptAfter, err, token)
			}
		})
	}
}
