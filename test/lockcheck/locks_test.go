package lockcheck

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

var (
	shortTTL   = []time.Duration{6 * time.Second}
	defaultTTL = []time.Duration{session.DefaultTTL}
	mixedTTLs  = []time.Duration{3 * time.Second, 6 * time.Second, session.DefaultTTL}
)

func TestLocks(t *testing.T) {
	need.Tier(t, need.All)
	for i, s := range []scenario{
		{kind: mutex, condition: calm, keys: true},
		{kind: semaphore, condition: calm},
		{kind: readWrite, condition: slow},
		{kind: leadership, condition: faulty},
	} {
		s.seed = need.Seed() + uint64(i)
		s.ttls = shortTTL
		s.length = 10 * time.Second
		t.Run(s.String(), s.check)
	}
}

func TestAllScenarios(t *testing.T) {
	need.Tier(t, need.Long)
	s := scenario{seed: need.Seed(), length: 90 * time.Second}
	t.Logf("DOOZER_TEST_SEED=%d", s.seed)
	for _, s.kind = range []kind{mutex, semaphore, readWrite, leadership} {
		for _, s.condition = range []condition{calm, slow, degraded, faulty, crowded} {
			for _, s.keys = range []bool{false, true} {
				s.seed++
				s.ttls = [][]time.Duration{shortTTL, defaultTTL, mixedTTLs}[s.seed%3]
				s.shortHistory = s.seed%5 < 2
				t.Run(s.String(), s.check)
			}
		}
	}
}

func TestHabits(t *testing.T) {
	need.Tier(t, need.Long)
	seed := need.Seed()
	for _, s := range []scenario{
		{habit: forgetful, condition: calm, length: 90 * time.Second},
		{habit: forgetful, condition: faulty, length: 90 * time.Second},
		{habit: brief, condition: calm, length: 4 * time.Minute},
		{habit: limited, condition: calm, length: 70 * time.Second, keys: true},
	} {
		for _, s.kind = range []kind{mutex, semaphore, readWrite, leadership} {
			seed++
			s.seed = seed
			s.ttls = shortTTL
			t.Run(string(s.habit)+","+s.String(), s.check)
		}
	}
}

func (s scenario) String() string {
	return fmt.Sprintf("%s,%s,keys=%t", s.kind, s.condition, s.keys)
}

func (s scenario) check(t *testing.T) {
	r := s.run(t)
	t.Logf("seed %d, TTLs %v: %+v", s.seed, s.ttls, r.counts)
	for promise, how := range r.broken {
		t.Errorf("%s: %s", promise, how)
	}
	if r.grants == 0 || r.kills == 0 {
		t.Error("the run proves nothing without grants and kills")
	}
}

// TestCanaries gives the Go programs a bug. A run ends as soon as the judge notices it.
func TestCanaries(t *testing.T) {
	need.Tier(t, need.Long)
	for _, c := range []struct {
		name   string
		open   opener
		breaks promise
	}{
		{"clocks run at half speed", openWithSlowClock, exclusion},
		{"Await overlooks the holder", openWith(func(st session.Store) session.Store { return earlyGrantStore{st} }), exclusion},
		{"Await hides who is ahead", openWith(func(st session.Store) session.Store { return missedWakeStore{st} }), takeover},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := scenario{kind: mutex, condition: calm, ttls: shortTTL, length: time.Hour, seed: need.Seed(), canary: c.open}
			if r := s.run(t); r.broken[c.breaks] == "" {
				t.Errorf("seed %d: the judge has found %q, want %q", s.seed, r.broken, c.breaks)
			}
		})
	}
}

func openWithSlowClock(ctx context.Context, st session.Store, opts ...session.Option) (*session.Session, error) {
	began := time.Now()
	clock := func() time.Duration { return time.Since(began) / 2 }
	return session.Open(ctx, st, append(opts, liveness.WithClock(clock))...)
}

func openWith(wrap func(session.Store) session.Store) opener {
	return func(ctx context.Context, st session.Store, opts ...session.Option) (*session.Session, error) {
		return session.Open(ctx, wrap(st), opts...)
	}
}

// earlyGrantStore reports to the first waiter that no entry is ahead.
type earlyGrantStore struct{ session.Store }

func (s earlyGrantStore) Await(ctx context.Context, a client.Await) (client.Awaited, error) {
	res, err := s.Store.Await(ctx, a)
	if res.Older == 1 {
		res.Older = 0
		res.Newest = nil
	}
	return res, err
}

// missedWakeStore doesn't end a long wait when the entry directly ahead changes.
type missedWakeStore struct{ session.Store }

func (s missedWakeStore) Await(ctx context.Context, a client.Await) (client.Awaited, error) {
	a.Known = ""
	for {
		res, err := s.Store.Await(ctx, a)
		if err != nil || a.For <= time.Second || res.Older <= a.AtMost {
			return res, err
		}
	}
}
