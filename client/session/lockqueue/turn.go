package lockqueue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// checkTurn returns a Grant if the entry holds the lock, and otherwise the entries
// ahead of it. Only entries determine who holds the lock; the end of a session only
// allows other clients to delete its entries. So two conflicting entries never hold
// the lock at the same rev, and this does not depend on clocks.
//
// The entry holds the lock at a rev at which it exists and no entry that it waits
// for is ahead. Such a rev is known from the creation of the entry in an empty
// queue, from a node's reply to Await, from the deletion of the last entry ahead,
// or from a read.
func (w *waiter) checkTurn(ctx context.Context) (*Grant, []Entry, error) {
	fresh := w.justCreated
	granted := w.createdFirst || w.granted
	clear := w.clearedAt
	w.justCreated = false
	w.createdFirst = false
	w.granted = false
	w.clearedAt = 0
	if fresh && !granted && w.usesAwait {
		a, err := w.awaitBriefly(ctx)
		if err != nil && !Transient(err) {
			return nil, nil, err
		}
		if err == nil && a.Newest != nil && !directlyAhead(a).Shared {
			return nil, []Entry{directlyAhead(a)}, nil // the other entries ahead don't matter
		}
		granted = err == nil && a.Newest == nil
	}
	if granted || clear > 0 && w.existedAt(ctx, clear) {
		return w.acquire(ctx)
	}
	return w.readQueue(ctx, fresh)
}

// awaitBriefly waits for the lock during the time in which no session ahead needs
// to be watched. The time is longer if other entries are waiting too.
func (w *waiter) awaitBriefly(ctx context.Context) (client.Awaited, error) {
	w.waited = true
	a, err := w.await(ctx, w.awaitRequest(holderWatchDelay))
	if err != nil || a.Older <= 1 {
		return a, err
	}
	request := w.awaitRequest(waiterWatchDelay - holderWatchDelay)
	request.Known = a.Newest.Path
	return w.await(ctx, request)
}

// awaitRequest asks a node to reply when no entry is ahead, or when the duration wait has passed.
func (w *waiter) awaitRequest(wait time.Duration) client.Await {
	return client.Await{
		Glob:   livestate.EntryDir(w.sp.Name) + "/*",
		Before: w.entry.Rev,
		If:     []client.Cond{client.Unchanged(w.entry.Path, w.entry.Rev), client.Exists(w.gen.Path())},
		For:    wait,
	}
}

// await sends a request. The reply describes a rev at which the entry and the session's file
// exist; if they don't, await returns an error.
func (w *waiter) await(ctx context.Context, request client.Await) (client.Awaited, error) {
	a, err := w.st.Await(ctx, request)
	switch {
	case errors.Is(err, client.ErrRevMismatch):
		return a, w.entryLost(ctx)
	case err != nil:
		return a, err
	}
	w.contended = w.contended || a.Waited
	return a, nil
}

// existedAt reports whether the entry and the session's file existed at rev. This
// must be known before the caller may rely on the lock. A read at a past rev needs no
// majority. It must not be local, or it would wait at a node that the watch has left
// for being behind. If it fails, the queue is read instead.
func (w *waiter) existedAt(ctx context.Context, rev int64) bool {
	checked := make(chan error, 1)
	go func() { checked <- w.readSession(ctx, client.AtRev(rev)) }()
	f, err := w.st.Get(ctx, w.entry.Path, client.AtRev(rev))
	alive := <-checked
	return err == nil && alive == nil && f.Rev == w.entry.Rev
}

// readSession reads the session's file.
func (w *waiter) readSession(ctx context.Context, opts ...client.ReadOption) error {
	_, err := w.st.Get(ctx, w.gen.Path(), opts...)
	return err
}

// readQueue reads the queue and, concurrently, the session's file. It returns a
// Grant if the entry holds the lock, and otherwise the entries ahead.
//
// If fresh is set, the entry was just created. The session's file existed at the
// entry's rev, so any node that has the entry can reply. Its reply shows the
// entries ahead at the entry's rev or a later one, and the watch starts after the
// entry's rev.
func (w *waiter) readQueue(ctx context.Context, fresh bool) (*Grant, []Entry, error) {
	var opts []client.ReadOption
	checked := make(chan error, 1)
	if fresh {
		checked <- nil
		opts = append(opts, client.Local())
	} else {
		go func() { checked <- w.readSession(ctx) }()
	}
	list, err := entries(ctx, w.st, w.sp.Name, opts...)
	alive := <-checked
	own := slices.IndexFunc(list, func(e Entry) bool { return e.Path == w.entry.Path && e.Rev == w.entry.Rev })
	switch {
	case fresh && (err != nil || own < 0):
		return w.readQueue(ctx, false)
	case err != nil:
		return nil, nil, err
	case own < 0 || errors.Is(alive, client.ErrNotExist):
		return nil, nil, w.entryLost(ctx)
	case alive != nil:
		return nil, nil, alive
	}
	before := blockingEntries(list[:own], w.sp.Shared)
	if len(before) >= w.sp.Limit {
		return nil, before, nil
	}
	return w.acquire(ctx)
}

// entryLost returns the error for an entry that no longer exists, because its
// session is gone or because it was deleted by hand. In both cases the caller
// creates a new entry. entryLost first sends a heartbeat, which shows whether the generation
// continues.
func (w *waiter) entryLost(ctx context.Context) error {
	if err := w.gen.Fence(ctx); err != nil && !errors.Is(err, session.ErrLost) {
		return err
	}
	return fmt.Errorf("%w: the queue entry is gone", session.ErrLost)
}

// acquire returns a Grant if the session has a span now. Otherwise it waits for the
// next span and returns no Grant, because the caller must check the queue again.
//
// Just after an outage, the span may be about to end, and the new holder would lose the
// lock in a healthy store. acquire then waits for a heartbeat, and returns no Grant either.
func (w *waiter) acquire(ctx context.Context) (*Grant, []Entry, error) {
	now, cancel := context.WithCancel(ctx)
	cancel()
	span, err := w.gen.Span(now)
	endsSoon := !w.gen.Kept() && w.gen.Deadline()-w.s.Now() < w.s.TTL()/3
	if err == nil && endsSoon && !w.awaitedHeartbeat {
		w.awaitedHeartbeat = true
		return nil, nil, w.gen.Fence(ctx)
	}
	if err == nil {
		return w.newGrant(span), nil, nil
	}
	if errors.Is(err, context.Canceled) {
		_, err = w.gen.Span(ctx)
	}
	return nil, nil, err
}

// failIfHeld removes the entries ahead whose sessions are gone, and returns ErrHeld
// if too many remain.
func (w *waiter) failIfHeld(ctx context.Context, before []Entry) error {
	if len(before) < w.sp.Limit {
		return nil
	}
	left, err := w.removeDead(ctx, before, w.sp.Limit)
	if err == nil && left >= w.sp.Limit {
		return ErrHeld
	}
	return err
}
