package lock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// Many calls give up on a busy lock after a short time, even while the store is
// unreachable. The program keeps its other locks, and the next waiter acquires the
// busy lock as soon as it is released.
func TestManyGiveUp(t *testing.T) {
	need.Slow(t)
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		other, p := sessiontest.Start(t, st), sessiontest.Start(t, st)
		busy, vital := acquire(t, other, "busy"), acquire(t, p, "vital")
		p.Client.Delay(20 * time.Millisecond)
		stop, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				for stop.Err() == nil {
					ctx, cancel := context.WithTimeout(stop, 100*time.Millisecond)
					if _, err := Acquire(ctx, p.Session, "busy"); !errors.Is(err, context.DeadlineExceeded) {
						t.Error(err)
					}
					cancel()
				}
			})
		}
		for range 5 {
			time.Sleep(5 * time.Second)
			p.Client.Cut()
			time.Sleep(ttl / 2)
			p.Client.Heal()
		}
		wg.Wait()
		if !vital.Valid() || vital.Check(t.Context()) != nil {
			t.Error("the other lock was lost:", context.Cause(vital.Context()))
		}
		time.Sleep(time.Second)
		next := acquireLater(t, sessiontest.Start(t, st), "busy")
		release(t, busy)
		if !acquired(next) {
			t.Error("abandoned entries block the queue:", len(st.Files("/lock/busy/e/*")))
		}
	})
}

// A service asks for a lock in each request, and five programs ahead have died. The calls overlap,
// so none of them is the first waiter for long.
func TestShortDeadlines(t *testing.T) {
	for name, kind := range map[string]struct{ dead, caller Option }{
		"mutex":     {Limit(1), Limit(1)},
		"semaphore": {Limit(2), Limit(2)},
		"reader":    {Write(), Read()},
		"writer":    {Read(), Write()},
	} {
		for _, deadline := range []time.Duration{90 * time.Millisecond, 500 * time.Millisecond, 3 * time.Second} {
			t.Run(fmt.Sprint(name, "/", deadline), func(t *testing.T) {
				fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
					p := sessiontest.Start(t, st)
					p.Client.Delay(10 * time.Millisecond)
					for range 5 {
						dying := sessiontest.Start(t, st)
						acquireLater(t, dying, "x", kind.dead)
						dying.Client.Cut()
					}
					var granted atomic.Bool
					var calls sync.WaitGroup
					defer calls.Wait()
					for died := time.Now(); !granted.Load(); time.Sleep(deadline / 2) {
						if time.Since(died) > takeoverBound {
							t.Fatal("no call has got the lock")
						}
						calls.Go(func() {
							ctx, cancel := context.WithTimeout(t.Context(), deadline)
							defer cancel()
							if _, err := Acquire(ctx, p.Session, "x", kind.caller); err == nil {
								granted.Store(true)
							}
						})
					}
				})
			})
		}
	}
}

// The context of Acquire is cancelled at any step, and the request or its reply may
// be lost. The entry is deleted, and the session survives.
func TestCancelAnywhere(t *testing.T) {
	opts := [][]Option{nil, {Read()}, {Write()}, {Limit(2)}}
	for seed := range uint64(len(opts)) {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			rnd := rand.New(rand.NewPCG(seed, 5))
			holder, p := sessiontest.Start(t, st), sessiontest.Start(t, st)
			id := p.ID()
			for round := range 300 {
				how := opts[seed]
				var held *Lock
				if rnd.IntN(2) == 0 {
					held = acquire(t, holder, "x", how...)
				}
				// Call number step gets the fault, and the context is cancelled
				// during this call. The cleanup after a cancellation gets no fault.
				step := int64(1 + rnd.IntN(6))
				fault := fakestore.Fault(rnd.IntN(4))
				var calls atomic.Int64
				var hitHeartbeat atomic.Bool
				ctx, cancel := context.WithCancel(t.Context())
				p.Client.Fault(func(op, path string) fakestore.Fault {
					if calls.Add(1) != step || ctx.Err() != nil {
						return fakestore.None
					}
					hitHeartbeat.Store(op == "txn" && strings.HasSuffix(path, id))
					cancel()
					return fault
				})
				time.AfterFunc(time.Duration(rnd.IntN(3000))*time.Millisecond, cancel)
				lk, err := Acquire(ctx, p.Session, "x", how...)
				p.Client.Fault(nil)
				cancel()
				if err == nil {
					release(t, lk)
				} else if !errors.Is(err, context.Canceled) {
					t.Errorf("seed %d, round %d: %v", seed, round, err)
				}
				if held != nil {
					release(t, held)
				}
				if hitHeartbeat.Load() {
					// The cleanup may need the next heartbeat, which follows the timeout of this one.
					time.Sleep(ttl)
				}
				synctest.Sleep(time.Second)
				if left := st.Files("/lock/x/e/*"); len(left) > 0 {
					t.Fatalf("seed %d, round %d: entries remain after step %d with fault %d: %v", seed, round, step, fault, left)
				}
			}
			if p.ID() != id {
				t.Errorf("seed %d: the session was lost", seed)
			}
		})
	}
}
