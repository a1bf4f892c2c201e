package queue

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// keeperIdle is the time between two checks whether a keeper is still needed. A worker that
// pauses for longer may pay a few writes for a new keeper.
const keeperIdle = 15 * time.Second

// keeperSet starts and ends the keepers of one session. A keeper runs while the session waits
// for jobs of its queue, and then for as long as the queue has reserved or delayed jobs. It
// must stay for those, because the next keeper would count their time to run from the start.
type keeperSet struct {
	mu      sync.Mutex
	byQueue map[string]*keeper // guarded by mu
}

// keeper is a running call of runKeeper.
type keeper struct {
	// denied passes a refusal of the store to Reserve.
	denied chan error

	// These are guarded by keeperSet.mu.
	waiters  int       // calls of Reserve in progress
	lastUsed time.Time // when the last one returned
}

// useKeeper makes s run a keeper for q, at least until release is called.
func (q *Queue) useKeeper(s *session.Session) (denied <-chan error, release func()) {
	live := (*liveness.Session)(s)
	ks := live.Value("queue keepers", func() any { return &keeperSet{byQueue: make(map[string]*keeper)} }).(*keeperSet)
	ks.mu.Lock()
	defer ks.mu.Unlock()
	k := ks.byQueue[q.name]
	if k == nil {
		k = &keeper{denied: make(chan error)}
		ks.byQueue[q.name] = k
		live.Go(func(ctx context.Context) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			live.Go(func(context.Context) { q.runKeeper(ctx, s, k.denied) })
			ks.awaitIdle(ctx, q, k)
		})
	}
	k.waiters++
	return k.denied, func() {
		ks.mu.Lock()
		defer ks.mu.Unlock()
		k.waiters--
		k.lastUsed = time.Now()
	}
}

// awaitIdle waits until k is no longer needed, and removes it. It returns early if ctx is done.
func (ks *keeperSet) awaitIdle(ctx context.Context, q *Queue, k *keeper) {
	for sleep.For(ctx, keeperIdle) == nil {
		since := time.Now().Add(-keeperIdle)
		ks.mu.Lock()
		used := k.usedAfter(since)
		ks.mu.Unlock()
		if used || q.needsKeeper(ctx) {
			continue
		}
		ks.mu.Lock()
		if !k.usedAfter(since) { // a worker may have come during the reads
			delete(ks.byQueue, q.name)
			ks.mu.Unlock()
			return
		}
		ks.mu.Unlock()
	}
}

// usedAfter reports whether a worker has waited after t. The caller holds keeperSet.mu.
func (k *keeper) usedAfter(t time.Time) bool { return k.waiters > 0 || k.lastUsed.After(t) }

// needsKeeper reports whether the queue may have jobs that this client's keeper can look after.
func (q *Queue) needsKeeper(ctx context.Context) bool {
	for _, s := range []State{Reserved, Delayed} { // in the direction in which jobs move
		if _, err := q.first(ctx, s); !errors.Is(err, ErrEmpty) {
			return !errors.Is(err, client.ErrDenied)
		}
	}
	return false
}
