package etcd

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// leaseTimers knows since when each lease has had no keep-alive, by this server's clock.
type leaseTimers struct {
	minOutage time.Duration // a longer time without a majority gives all leases their full TTL

	mu         sync.Mutex // guards the fields below, and those of the timers
	leases     map[int64]*leaseTimer
	usage      identityUsage
	lastQuorum time.Time // of the last response of a majority
	outageEnd  time.Time // end of the last outage
}

// leaseTimer is the state of one lease in leaseTimers. If rev is 0, the lease is deleted but may
// still have keys.
type leaseTimer struct {
	lease
	rev      int64     // of the last keep-alive
	since    time.Time // when the server learned of that rev
	revoking bool      // the server is revoking the lease
}

// set replaces the timer of a lease. A nil t removes it. The caller holds ts.mu.
func (ts *leaseTimers) set(id int64, t *leaseTimer) {
	if old := ts.leases[id]; old != nil && old.rev != 0 {
		ts.usage.add(old.owner, -1)
	}
	delete(ts.leases, id)
	if t != nil {
		ts.leases[id] = t
	}
	if t != nil && t.rev != 0 {
		ts.usage.add(t.owner, 1)
	}
}

// hasRoom reports whether identity may have another lease. The count lags by a moment.
func (ts *leaseTimers) hasRoom(identity string) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.usage.hasRoom(identity)
}

func (ts *leaseTimers) count() int {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.usage.total
}

// sinceKeepAlive returns how much of its TTL a lease has used, if its last keep-alive was at rev.
func (ts *leaseTimers) sinceKeepAlive(id, rev int64) time.Duration {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t := ts.leases[id]; t != nil && t.rev >= rev {
		return min(time.Since(t.since), time.Since(ts.outageEnd))
	}
	return 0
}

// untilNextRenewal returns what remains of the renewalPause of a lease.
func (ts *leaseTimers) untilNextRenewal(id int64) time.Duration {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t := ts.leases[id]; t != nil {
		return max(renewalPause-time.Since(t.since), 0)
	}
	return renewalPause
}

// hasAny reports whether a lease has a timer.
func (ts *leaseTimers) hasAny() bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return len(ts.leases) > 0
}

// due records a response of a majority, and returns the leases to revoke.
func (ts *leaseTimers) due() map[int64]*leaseTimer {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	now := time.Now()
	if now.Sub(ts.lastQuorum) > ts.minOutage {
		ts.outageEnd = now
	}
	ts.lastQuorum = now
	due := map[int64]*leaseTimer{}
	for id, t := range ts.leases {
		limit := takeOverAfter
		if t.rev != 0 {
			limit = t.duration() + t.duration()/50 // the client's clock may be slower
		}
		if !t.revoking && min(now.Sub(t.since), now.Sub(ts.outageEnd)) > limit {
			t.revoking = true
			due[id] = t
		}
	}
	return due
}

// followLeases keeps the timers up to date until ctx is done.
func (s *Server) followLeases(ctx context.Context) {
	for {
		err := s.watchLeases(ctx)
		if ctx.Err() == nil && !client.Retryable(err) {
			s.cfg.Log.Warn("etcd port: following the leases failed", "err", err)
		}
		if err := sleep.For(ctx, pollEvery); err != nil {
			return
		}
	}
}

// watchLeases starts from the current state, and returns when its watch fails.
func (s *Server) watchLeases(ctx context.Context) error {
	ts := &s.timers
	first := true
	for step, err := range s.db.WatchSteps(ctx, etcdfile.LeaseDir+"*", client.Snapshot(), client.NoResync()) {
		var lists []int64
		if first && err == nil { // all servers may have stopped during a revocation
			lists, err = s.leasesWithLists(ctx, step.Rev)
		}
		if err != nil {
			return err
		}
		ts.mu.Lock()
		if first {
			ts.leases = map[int64]*leaseTimer{}
			ts.usage = newIdentityUsage(ts.usage.limit)
			first = false
		}
		for _, id := range lists {
			ts.set(id, &leaseTimer{since: time.Now()})
		}
		for _, ev := range step.Events {
			t := &leaseTimer{since: time.Now()}
			if !ev.Del && livestate.KindOf(ev.Path, ev.Value) == livestate.EtcdLeases {
				t.lease = parseLease(ev.Value)
				t.rev = ev.Rev
			}
			if id := etcdfile.LeaseID(ev.Path); id != 0 {
				ts.set(id, t)
			}
		}
		ts.mu.Unlock()
	}
	return ctx.Err()
}

// expireLeases starts to revoke the expired leases, after a majority has responded. All servers do
// that, and all their attempts fail if a keep-alive is committed first. slots limits the number of
// concurrent revocations.
func (s *Server) expireLeases(ctx context.Context, slots *semaphore.Weighted) {
	due := s.timers.due()
	if len(due) == 0 {
		return
	}
	s.wg.Go(func() { // if the caller waited for the slots, that would look like an outage
		for id, t := range due {
			if err := slots.Acquire(ctx, 1); err != nil {
				return
			}
			s.wg.Go(func() {
				defer slots.Release(1)
				s.expire(ctx, id, t)
			})
		}
	})
}

// expire revokes a lease whose timer has run out.
func (s *Server) expire(ctx context.Context, id int64, t *leaseTimer) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	end := s.leaseEnd(id, "has ended")
	var err error
	if t.rev != 0 {
		end = s.leaseEnd(id, "has expired")
		err = s.deleteExpired(ctx, id, t, end.message)
	}
	if err == nil {
		_, err = s.finishRevocation(ctx, id, end)
	}
	if err != nil && !errors.Is(err, client.ErrRevMismatch) {
		s.cfg.Log.Debug("etcd port: revoking a lease failed", "lease", etcdfile.LeaseName(id), "err", err)
	}
	ts := &s.timers
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t.revoking = false
	if err == nil && ts.leases[id] == t {
		ts.set(id, nil)
	}
}

// deleteExpired deletes the file of a lease, unless it was renewed. It does not wait for the
// end of an outage.
func (s *Server) deleteExpired(ctx context.Context, id int64, t *leaseTimer, message string) error {
	ctx, cancel := context.WithTimeout(ctx, s.timers.minOutage)
	defer cancel()
	path := etcdfile.Lease(id)
	_, err := s.db.Txn(ctx, client.Txn{
		If:      []client.Cond{client.Unchanged(path, t.rev)},
		Do:      []client.Op{client.DelOp(path)},
		Message: message,
	})
	if err == nil {
		s.expired.Inc()
	}
	return err
}
