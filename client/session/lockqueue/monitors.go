package lockqueue

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// entriesToMonitor returns the entries whose sessions a waiter watches: the one directly ahead. Entries
// that share the lock don't watch each other, so they count as one. These are the holders of a
// semaphore, and readers in a row.
//
// If a waiter waits only for dead programs, it thus watches one of them. It need not look further,
// because liveness.Generation.Store also counts the silence of an unwatched session. All dead
// programs expire together, although they are removed one after the other.
func entriesToMonitor(ahead []Entry, limit int) []Entry {
	if len(ahead) == limit {
		return ahead
	}
	first := len(ahead) - 1
	for first > 0 && ahead[first].Shared && ahead[first-1].Shared {
		first--
	}
	return ahead[first:]
}

// monitor watches the sessions of list, and no others. A new monitor starts after delay. One that
// already runs continues, because only it knows whether the owner of a deleted session was alive.
func (w *waiter) monitor(delay time.Duration, list ...Entry) {
	wanted := make(map[string]bool)
	for _, e := range list {
		wanted[e.Session] = true
		if e.Session != "" && w.monitors[e.Session] == nil {
			ctx, cancel := context.WithCancel(context.Background())
			w.monitors[e.Session] = cancel
			w.monitorGroup.Go(func() { w.removeWhenDead(ctx, e.Session, delay) })
		}
	}
	for id, cancel := range w.monitors {
		if !wanted[id] {
			cancel()
			delete(w.monitors, id)
		}
	}
}

// removeWhenDead waits until the session id is gone, and then deletes its entries.
func (w *waiter) removeWhenDead(ctx context.Context, id string, delay time.Duration) {
	if sleep.For(ctx, delay) != nil || liveness.AwaitOwner(ctx, w.gen.Store(), id, nil) != nil {
		return
	}
	err := recipe.Retry(ctx, func() error { return w.removeEntriesOf(ctx, id) })
	if err != nil && ctx.Err() == nil {
		select {
		case w.monitorErrs <- err:
		case <-ctx.Done():
		}
	}
}
