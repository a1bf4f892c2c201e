package liveness

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/timing"
)

// kinds has the options that change the times of a session.
var kinds = map[string][]Option{
	"ordinary": nil,
	"guarded":  {Guarded()},
	"in step":  {InStep("g")},
}

// forEachKind calls fn with the times of each kind of session.
func forEachKind(t *testing.T, ttl time.Duration, fn func(kind string, times timing.Times)) {
	t.Helper()
	for kind, opts := range kinds {
		cfg, err := newConfig(append(opts, withTTL(ttl)))
		if err != nil {
			t.Fatal(err)
		}
		fn(kind, cfg.times)
	}
}

// An owner with a slow clock stops before a waiter with a fast clock deletes its
// session. The waiter doesn't know the kind of the session.
func TestSafetyInequality(t *testing.T) {
	for ttl := MinTTL; ttl <= MaxTTL; ttl += 500 * time.Millisecond {
		waiter := timing.Of(ttl)
		forEachKind(t, ttl, func(kind string, owner timing.Times) {
			if owner.Lasts*105 >= waiter.Expiry*95 {
				t.Fatalf("%s, TTL %v: the owner works for %v, and its session expires after %v", kind, ttl, owner.Lasts, waiter.Expiry)
			}
			if gap := owner.Interval + owner.Jitter + owner.Delay; gap >= min(waiter.Notice, waiter.Gap) {
				t.Fatalf("%s, TTL %v: waiters don't expect %v between two heartbeats: %+v", kind, ttl, gap, waiter)
			}
		})
	}
}

// From the default TTL on, a holder outlasts a hung node and an election. With any
// TTL, a call lasts until the client has left a silent node.
func TestSurvivalInequality(t *testing.T) {
	for ttl := MinTTL; ttl <= MaxTTL; ttl += 500 * time.Millisecond {
		forEachKind(t, ttl, func(kind string, times timing.Times) {
			if need := pipe.MaxSilence + timing.Election; ttl >= DefaultTTL && times.Outage() < need {
				t.Fatalf("%s, TTL %v: a holder survives %v, and needs %v", kind, ttl, times.Outage(), need)
			}
			if times.Timeout <= times.Delay+pipe.MaxSilence {
				t.Fatalf("%s, TTL %v: a call times out after %v, perhaps still at a silent node", kind, ttl, times.Timeout)
			}
		})
	}
}

// outageStore holds each write for its MaxDelay, as a node may. A write that is due
// during the outage waits for its end. Then it fails, or the next node holds it again.
type outageStore struct {
	Store
	from, to time.Time
	fail     bool
}

func (s *outageStore) Txn(ctx context.Context, t client.Txn) (int64, error) {
	time.Sleep(t.MaxDelay)
	if now := time.Now(); now.After(s.from) && now.Before(s.to) {
		select {
		case <-time.After(s.to.Sub(now)):
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		if s.fail {
			return 0, client.ErrNoQuorum
		}
		time.Sleep(t.MaxDelay)
	}
	return s.Store.Txn(ctx, t)
}

// survives reports whether the owner of a session would never have to stop its work
// during an outage that begins after the given time. A waiter watches the session.
func survives(t *testing.T, opts []Option, after, outage time.Duration, fail bool) (ok bool) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		cfg, _ := newConfig(opts)
		from := time.Now().Add(after)
		clock := newClock()
		var deadline time.Duration // used by one heartbeat at a time
		var stopped atomic.Bool
		onBeat := func(_ string, next time.Duration) {
			if deadline != 0 && clock.now() >= deadline-cfg.times.Term {
				stopped.Store(true)
			}
			deadline = next
		}
		c := &outageStore{Store: st.Client(), from: from, to: from.Add(outage), fail: fail}
		s := open(t, c, append(opts, WithClock(clock.now), OnBeat(onBeat))...)
		_, held := span(t, s)
		ctx, cancel := context.WithTimeout(t.Context(), after+outage+2*cfg.TTL)
		defer cancel()
		expired := AwaitDeath(ctx, st.Client(), s.ID()) == nil
		ok = !expired && live(held) && !stopped.Load()
	})
	return ok
}

// Sessions survive the outage that their times promise, at every moment between two
// heartbeats, and not much more.
func TestSurvivesOutage(t *testing.T) {
	need.Slow(t)
	const steps = 50
	for _, ttl := range []time.Duration{3 * time.Second, DefaultTTL, time.Minute} {
		forEachKind(t, ttl, func(kind string, times timing.Times) {
			t.Run(fmt.Sprint(kind, " ", ttl), func(t *testing.T) {
				opts := append([]Option{withTTL(ttl)}, kinds[kind]...)
				always := true
				for i := range time.Duration(steps) {
					after := ttl + times.Interval*i/steps
					for _, fail := range []bool{false, true} {
						if !survives(t, opts, after, times.Outage(), fail) {
							t.Fatalf("lost in an outage of %v that began after %v (the heartbeat failed: %v)", times.Outage(), after, fail)
						}
					}
					always = always && survives(t, opts, after, times.Outage()+ttl/10, false)
				}
				if always {
					t.Errorf("it also survives %v, so Outage is too low, or the test too mild", times.Outage()+ttl/10)
				}
			})
		})
	}
}
