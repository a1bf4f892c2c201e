package line

import (
	"context"
	"sync"

	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// A janitor does the work of one session that outlasts a call of Enter.
type janitor struct {
	mu sync.Mutex // guards the fields below
	// gaveUp has the queues with a pending last look, and the oldest entry that has left each.
	gaveUp map[lookKey]int64
}

type lookKey struct {
	name   string
	shared bool
}

func janitorOf(s *session.Session) *janitor {
	return s.Value(Root, func() any {
		return &janitor{gaveUp: make(map[lookKey]int64)}
	}).(*janitor)
}

// lookLater takes a last look for a waiter that has given up. Otherwise callers with very short
// deadlines would leave the dead in place forever. Callers that give up together share one look.
func (j *janitor) lookLater(q *waiter) {
	key := lookKey{q.sp.Name, q.sp.Shared}
	j.mu.Lock()
	defer j.mu.Unlock()
	if rev, pending := j.gaveUp[key]; pending {
		j.gaveUp[key] = min(rev, q.entry.Rev)
		return
	}
	j.gaveUp[key] = q.entry.Rev
	q.s.Go(func(ctx context.Context) {
		if sleep.For(ctx, waiterWatchDelay) != nil {
			return
		}
		j.mu.Lock()
		rev := j.gaveUp[key]
		j.mu.Unlock()
		_ = q.removeDeadBefore(ctx, rev) // the next caller tries again
		j.mu.Lock()
		delete(j.gaveUp, key)
		j.mu.Unlock()
	})
}
