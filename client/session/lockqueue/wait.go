package lockqueue

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/timing"
)

// An entry waits for holderWatchDelay before it watches the session of a holder, and for
// waiterWatchDelay before it watches another waiter's. Most locks are released sooner.
const (
	holderWatchDelay = 100 * time.Millisecond
	waiterWatchDelay = time.Second
)

// waitForChange waits until the entry may hold the lock, and meanwhile deletes the entries ahead
// whose owners die; see entriesToMonitor. It returns at once if no entries are ahead, which happens
// after the end of a span.
func (w *waiter) waitForChange(ctx context.Context, ahead []Entry) error {
	if len(ahead) == 0 {
		return nil
	}
	if w.sp.OnWait != nil && !w.onWaitCalled {
		w.onWaitCalled = true
		w.sp.OnWait()
	}
	ctx, cancel := context.WithCancel(ctx)
	var failure error
	var wg sync.WaitGroup
	wg.Go(func() {
		defer cancel()
		select {
		case <-w.gen.Dead():
			failure = session.ErrLost
		case failure = <-w.monitorErrs:
		case <-ctx.Done():
		}
	})
	w.monitor(w.watchDelay(ahead), entriesToMonitor(ahead, w.sp.Limit)...)
	w.waited = true
	err := w.watch(ctx, ahead)
	cancel()
	wg.Wait()
	return cmp.Or(failure, err)
}

// watchDelay returns the time after which a wait begins to watch sessions.
func (w *waiter) watchDelay(ahead []Entry) time.Duration {
	switch {
	case w.waited && w.sp.Limit == 1:
		return 0
	case len(ahead) == w.sp.Limit:
		return holderWatchDelay
	}
	return waiterWatchDelay
}

// watch waits for the deletion that may let this entry hold the lock. If all
// entries ahead must go first, it waits for the one directly ahead, so that a
// release wakes one client. Otherwise the first waiter must see every release, and
// every waiter must notice when it becomes the first (semaphore.go).
//
// If the entry directly ahead leaves and the wait continues, watch monitors the next.
func (w *waiter) watch(ctx context.Context, ahead []Entry) error {
	next := ahead[len(ahead)-1].Path
	if w.usesAwait {
		return w.awaitTurn(ctx, next)
	}
	if w.sp.Limit > 1 && len(ahead) > w.sp.Limit {
		if err := w.awaitFront(ctx, next); err != errCannotAwait {
			return err
		}
	}
	glob := next
	enough := len(ahead) - 1
	if w.sp.Limit > 1 {
		glob = livestate.EntryDir(w.sp.Name) + "/*"
		enough = min(enough, w.sp.Limit)
	}
	left := map[string]bool{}
	for _, e := range ahead {
		left[e.Path] = true
	}
	for ev, err := range w.st.Watch(ctx, glob, client.From(w.watchFrom), client.NoResync()) {
		if errors.Is(err, client.ErrTooLate) {
			return w.restartWatch(ctx)
		}
		if err != nil {
			return err
		}
		w.watchFrom = ev.Rev + 1
		delete(left, ev.Path) // an entry that is written again moves to the end
		if len(left) == 0 {
			w.clearedAt = ev.Rev
		}
		if len(left) <= enough {
			return nil
		}
		if ev.Path == next {
			for !left[next] {
				ahead = ahead[:len(ahead)-1]
				next = ahead[len(ahead)-1].Path
			}
			w.monitor(0, ahead[len(ahead)-1])
		}
	}
	return ctx.Err()
}

// restartWatch makes the next watch start at the current rev. The read before that
// watch shows what happened earlier.
func (w *waiter) restartWatch(ctx context.Context) error {
	rev, err := w.st.Rev(ctx)
	if err == nil {
		w.watchFrom = rev + 1
	}
	return err
}

// awaitTurn waits until the entry holds the lock. next is the entry directly ahead.
func (w *waiter) awaitTurn(ctx context.Context, next string) error {
	request := w.awaitRequest(max(timing.Of(w.s.TTL()).Interval, time.Second))
	request.Known = next
	for {
		a, err := w.await(ctx, request)
		switch {
		case err != nil:
			return err
		case a.Newest == nil:
			w.granted = true
			return nil
		case a.Newest.Path == request.Known:
		case directlyAhead(a).Shared:
			return nil // only a read of the queue shows the other readers
		default:
			request.Known = a.Newest.Path
			w.monitor(0, directlyAhead(a))
		}
	}
}

// directlyAhead returns the entry that a node has reported as directly ahead.
func directlyAhead(a client.Awaited) Entry {
	return parseEntry(client.File{Path: a.Newest.Path, Rev: a.Newest.Rev})
}
