package lockqueue

import (
	"context"
	"sync"

	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// A delayedReaper does the work of one session that outlasts a call of Enter.
type delayedReaper struct {
	mu sync.Mutex // guards the fields below
	// pending has the queues with a pending last look, and the oldest entry that has left each.
	pending map[reapKey]int64
}

type reapKey struct {
	name   string
	shared bool
}

func delayedReaperOf(s *session.Session) *delayedReaper {
	return s.Value(Root, func() any {
		return &delayedReaper{pending: make(map[reapKey]int64)}
	}).(*delayedReaper)
}

// reapLater takes a last look for a waiter that has given up. Otherwise callers with very short
// deadlines would leave the dead in place forever. Callers that give up together share one look.
func (r *delayedReaper) reapLater(q *waiter) {
	key := reapKey{q.sp.Name, q.sp.Shared}
	r.mu.Lock()
	defer r.mu.Unlock()
	if rev, pending := r.pending[key]; pending {
		r.pending[key] = min(rev, q.entry.Rev)
		return
	}
	r.pending[key] = q.entry.Rev
	q.s.Go(func(ctx context.Context) {
		if sleep.For(ctx, waiterWatchDelay) != nil {
			return
		}
		r.mu.Lock()
		rev := r.pending[key]
		r.mu.Unlock()
		_ = q.removeDeadBefore(ctx, rev) // the next caller tries again
		r.mu.Lock()
		delete(r.pending, key)
		r.mu.Unlock()
	})
}
