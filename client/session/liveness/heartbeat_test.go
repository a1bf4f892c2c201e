package liveness

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/internal/timing"
)

// timedStore records when a session writes its file, and how long the node may
// delay each write.
type timedStore struct {
	Store
	mu     sync.Mutex
	at     []time.Time
	delays []time.Duration
}

func (s *timedStore) Txn(ctx context.Context, t client.Txn) (int64, error) {
	s.mu.Lock()
	s.at = append(s.at, time.Now())
	s.delays = append(s.delays, t.MaxDelay)
	s.mu.Unlock()
	return s.Store.Txn(ctx, t)
}

// Sessions of a group send their heartbeats at the same time, whenever they were
// opened, so that the node can put them into one log entry.
func TestInStep(t *testing.T) {
	const ttl = 2 * time.Second
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		var all [3]*timedStore
		for i := range all {
			all[i] = &timedStore{Store: st.Client()}
			open(t, all[i], withTTL(ttl), InStep("g"))
			time.Sleep(170 * time.Millisecond)
		}
		synctest.Sleep(time.Minute)
		for i, s := range all {
			n := len(s.at)
			if last := all[0].at[len(all[0].at)-1]; !s.at[n-1].Equal(last) {
				t.Errorf("session %d sent its last heartbeat %v after the first session", i, s.at[n-1].Sub(last))
			}
			if n < 88 || n > 93 {
				t.Errorf("session %d: %d writes in 30 TTLs", i, n)
			}
			for k := 1; k < n; k++ {
				if d := s.at[k].Sub(s.at[k-1]); d > ttl/3*11/10 {
					t.Errorf("session %d: heartbeat %d came after %v", i, k, d)
				}
			}
		}
	})
}

// With a clock that jumps between two heartbeats, the next one is still sent within
// the interval and a tenth.
func TestInStepWithAnyClock(t *testing.T) {
	c := Config{times: timing.Of(2 * time.Second).InStep(), group: "g"}
	interval := c.times.Interval
	for ms := range 2000 {
		sent := time.Unix(1e9, 0).Add(time.Duration(ms) * time.Millisecond)
		if d := c.nextHeartbeat(sent); d <= interval/10 || d > interval+interval/10 {
			t.Fatalf("%v after a heartbeat at %v", d, sent)
		}
	}
}

// Unrelated sessions wake a node together. For that, the first heartbeat of each may be
// early, but none is late.
func TestHeartbeatsSharePhases(t *testing.T) {
	const (
		interval = 5 * time.Second
		sessions = 50
	)
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		var all [sessions]*timedStore
		for i := range all {
			all[i] = &timedStore{Store: st.Client()}
			open(t, all[i], withTTL(3*interval))
			time.Sleep(interval / sessions)
		}
		synctest.Sleep(3 * interval)
		used := map[time.Duration]bool{}
		for i, s := range all {
			if d := s.at[1].Sub(s.at[0]); d <= interval*9/10 || d > interval {
				t.Errorf("session %d: the first heartbeat came after %v", i, d)
			}
			if d := s.at[2].Sub(s.at[1]); d != interval {
				t.Errorf("session %d: the second heartbeat came after %v, want %v", i, d, interval)
			}
			used[s.at[2].Sub(all[0].at[0])%interval] = true
		}
		if len(used) != phases {
			t.Errorf("heartbeats at %d times of an interval, want %d", len(used), phases)
		}
	})
}

// Only regular heartbeats may be delayed: no caller waits for them.
func TestOnlyRegularHeartbeatsAreDelayed(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := &timedStore{Store: st.Client()}
		s := open(t, c)
		g, _ := span(t, s)
		time.Sleep(s.TTL() / 2) // one heartbeat
		if err := g.Fence(t.Context()); err != nil {
			t.Error(err)
		}
		time.Sleep(s.TTL() / 2) // another one
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		regular := s.TTL() / 30
		for i, want := range []time.Duration{0, regular, 0, regular, 0} {
			if i >= len(c.delays) || c.delays[i] != want {
				t.Fatalf("delays %v: number %d should be %v", c.delays, i, want)
			}
		}
	})
}

// A heartbeat is applied, but the session learns of that only shortly before the deadline that
// the heartbeat has earned.
func TestHeartbeatFollowsLateAcknowledgment(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s := open(t, c)
		c.Fault(func(string, string) fakestore.Fault { return fakestore.LoseReply })
		synctest.Sleep(s.Interval() + time.Second)
		c.Fault(nil)
		synctest.Sleep(s.TTL() * 2 / 3)
		_, next := span(t, s)
		synctest.Sleep(s.TTL())
		if next.Err() != nil {
			t.Error(context.Cause(next))
		}
	})
}
