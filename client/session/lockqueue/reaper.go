package lockqueue

import (
	"context"
	"sync"

	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// A delayedReaper removes the entries of dead programs on behalf of waiters that have given up.
// Each session has one.
type delayedReaper struct {
	mu sync.Mutex // guards the fields below
	// pending has the queues that are about to be checked. The value is the rev of the oldest entry
	// that has given up there.
	pending map[reapKey]int64
}

type reapKey struct {
	name   string
	shared bool
}

func delayedReaperOf(s *liveness.Session) *delayedReaper {
	return s.Value(livestate.LockDir, func() any {
		return &delayedReaper{pending: make(map[reapKey]int64)}
	}).(*delayedReaper)
}

// reapLater checks the entries that were ahead of w, which has given up, and removes those of dead
// programs. Otherwise they would stay forever if all callers have very short deadlines. Callers
// that give up together share one check.
func (r *delayedReaper) reapLater(w *waiter) {
	key := reapKey{w.sp.Name, w.sp.Shared}
	r.mu.Lock()
	defer r.mu.Unlock()
	if rev, pending := r.pending[key]; pending {
		r.pending[key] = min(rev, w.entry.Rev)
		return
	}
	r.pending[key] = w.entry.Rev
	w.s.Go(func(ctx context.Context) {
		if sleep.For(ctx, waiterWatchDelay) != nil {
			return
		}
		r.mu.Lock()
		rev := r.pending[key]
		r.mu.Unlock()
		_ = w.removeDeadBefore(ctx, rev) // the next caller tries again
		r.mu.Lock()
		delete(r.pending, key)
		r.mu.Unlock()
	})
}
