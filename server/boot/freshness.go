package boot

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/internal/sleep"
)

const (
	// idleConfirm is the time between two confirmations of an idle node. It keeps the age
	// below the second after which clients look for another node.
	idleConfirm = 800 * time.Millisecond
	// busyConfirm is the same while the node serves reads.
	busyConfirm = 100 * time.Millisecond
	// confirmTimeout limits the wait for a confirmation. Another one is then requested.
	confirmTimeout = 10 * time.Second
)

// freshness knows how old the node's data can be. It stands between the server and
// consensus, and notes when the last successful ReadIndex began: the state has all writes
// that were acknowledged before then.
//
// Heartbeats prove nothing of the kind. They also reach a node whose disk hangs or that
// waits for a snapshot, they may arrive late, and their sender may no longer lead.
type freshness struct {
	nodeConsensus
	confirmed atomic.Pointer[time.Time]
	wanted    chan struct{} // wakes run
}

// newFreshness returns the freshness of a node whose last applied entry has the time
// logTime. All entries that it lacks were proposed later.
func newFreshness(c nodeConsensus, logTime time.Time) *freshness {
	if logTime.After(time.Now()) { // a clock is wrong, so the age is unknown
		logTime = time.Unix(0, 0)
	}
	f := &freshness{nodeConsensus: c, wanted: make(chan struct{}, 1)}
	f.confirmed.Store(&logTime)
	return f
}

// ReadIndex implements server.Consensus.
func (f *freshness) ReadIndex(deadline time.Time, done func(error)) {
	last := f.confirmed.Load()
	if since(*last) < busyConfirm {
		f.nodeConsensus.ReadIndex(deadline, done)
		return
	}
	begun := time.Now()
	f.nodeConsensus.ReadIndex(deadline, func(err error) {
		if err == nil {
			f.confirmed.CompareAndSwap(last, &begun)
		}
		done(err)
	})
}

// age returns the maximum age of the node's data, for a local read.
func (f *freshness) age() time.Duration {
	age := since(*f.confirmed.Load())
	if age >= busyConfirm {
		sleep.Wake(f.wanted)
	}
	return age
}

// since is like time.Since, but also counts the time for which the machine was suspended.
func since(t time.Time) time.Duration {
	now := time.Now()
	return max(now.Sub(t), now.Round(0).Sub(t))
}

// run requests a confirmation whenever clients have not caused one for a while. It
// returns when ctx is done.
func (f *freshness) run(ctx context.Context) {
	done := make(chan error, 1)
	for f.waitUntilDue(ctx) {
		f.ReadIndex(time.Now().Add(confirmTimeout), func(err error) { done <- err })
		select {
		case err := <-done:
			if err != nil && sleep.For(ctx, idleConfirm) != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// waitUntilDue waits until a confirmation is needed. It returns false when ctx is done.
func (f *freshness) waitUntilDue(ctx context.Context) bool {
	for interval := idleConfirm; ctx.Err() == nil; {
		wait := interval - since(*f.confirmed.Load())
		if wait <= 0 {
			return true
		}
		select {
		case <-time.After(wait):
		case <-f.wanted:
			interval = busyConfirm
		case <-ctx.Done():
		}
	}
	return false
}
