package line

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sleep"
)

// maxSweptDirs limits the directories that a session sweeps. The next one replaces any other.
const maxSweptDirs = 256

// A janitor does the work of one session that outlasts a call of Enter.
type janitor struct {
	mu sync.Mutex // guards the fields below
	// dirs has the directories to sweep. The value is true if the session could read it.
	dirs map[string]bool
	// gaveUp has the queues with a pending last look, and the oldest entry that has left each.
	gaveUp map[lookKey]int64
}

type lookKey struct {
	name   string
	shared bool
}

func janitorOf(s *session.Session) *janitor {
	return s.Value(Root, func() any {
		return &janitor{dirs: make(map[string]bool), gaveUp: make(map[lookKey]int64)}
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

// cover makes the sweeps include dir.
func (j *janitor) cover(dir string, readable bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for above := dir; above != "/"; above = path.Dir(above) {
		if j.dirs[above] {
			return
		}
	}
	for other := range j.dirs {
		if len(j.dirs) < maxSweptDirs {
			break
		}
		delete(j.dirs, other)
	}
	j.dirs[dir] = readable
}

// sweep replaces each directory by the widest one around it that the session may read, and calls
// deleteUnused for that. For the queue order/17/a and the rule "lock order/**", it is /lock/order.
func (j *janitor) sweep(ctx context.Context, st session.Store) error {
	j.mu.Lock()
	dirs := slices.Collect(maps.Keys(j.dirs))
	j.mu.Unlock()
	results := make(map[string]error)
	for _, dir := range dirs {
		around := ""
		for element := range strings.SplitSeq(dir[1:], "/") {
			around += "/" + element
			if _, done := results[around]; !done {
				results[around] = deleteUnused(ctx, st, around)
			}
			if !errors.Is(results[around], client.ErrDenied) {
				break
			}
		}
		j.mu.Lock()
		delete(j.dirs, dir)
		j.mu.Unlock()
		if results[around] == nil {
			j.cover(around, true)
		} else if !errors.Is(results[around], client.ErrDenied) {
			j.cover(dir, false) // the next sweep tries again
		}
	}
	return ctx.Err()
}
