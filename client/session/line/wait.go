package line

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/timing"
)

// After each wait, the waiter reads the queue. If many waiters do that at once, the cost grows with
// the square of their number. So a wait continues while the last read is good enough. That
// read still has all entries that are ahead, and may have some that have left.

// waitForChange waits until the entry may hold the lock. It returns at once if no
// entries are ahead, which happens after the end of a span.
func (q *waiter) waitForChange(ctx context.Context, ahead []Entry) error {
	if len(ahead) == 0 {
		return nil
	}
	if q.sp.Waits != nil && !q.waitsCalled {
		q.waitsCalled = true
		q.sp.Waits()
	}
	within, cancel := context.WithCancel(ctx)
	watched := make(chan error, 1)
	moves := make(chan string)
	moved := func(next string) {
		select {
		case moves <- next:
		case <-within.Done():
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() { watched <- q.watch(within, ahead, moved) })
	err := q.waitForEvent(ctx, ahead, watched, moves)
	cancel()
	wg.Wait()
	return err
}

// waitForEvent waits until the watch returns. Meanwhile it deletes the entries of sessions that
// are gone, and receives each new entry directly ahead from moves.
//
// It returns early if the monitors need a new read of the queue. They may need one when the
// nearest session or the probe is silent, because they then look further ahead.
func (q *waiter) waitForEvent(ctx context.Context, ahead []Entry, watched <-chan error, moves <-chan string) error {
	silent := false
	for {
		if silent && q.outdated(ctx, ahead) {
			q.coverShortQueue(ahead)
			return nil
		}
		silent = false
		// Each removal takes its turn with the other events, since one may be enough.
		removals := make(chan string, 1)
		if id := q.monitors.removable(ahead, q.holders); id != "" {
			removals <- id
		} else {
			q.monitors.update(ahead, q.holders)
		}
		select {
		case err := <-watched:
			return err
		case next := <-moves:
			i := indexOf(ahead, next)
			if i < 0 {
				return nil // the node and the last read disagree
			}
			if ahead[i].Shared && !q.removedHolder(ahead) {
				return nil // many readers may have got or released the lock by now
			}
			ahead = ahead[:i+1]
			silent = q.monitors.watched[ahead[i].Session].silent
		case id := <-removals:
			q.monitors.remove(id)
			if gone, err := q.removeEntriesOf(ctx, id, ahead); !gone {
				return err
			}
			ahead = disown(ahead, id)
		case <-q.monitors.hasNews:
			silent = q.monitors.collect(ahead[len(ahead)-1].Session)
		case <-q.life.Dead():
			return session.ErrLost
		}
	}
}

// removedHolder reports whether the last of the entries ahead held the lock, and this waiter has
// deleted it. That is no reason to doubt what the last read says about the other holders.
func (q *waiter) removedHolder(ahead []Entry) bool {
	last := len(ahead) - 1
	return last < q.holders && ahead[last].Session == ""
}

// maxChecked is the number of entries that one request checks. An Await takes no more
// conditions, so with more entries the queue is read.
const maxChecked = 128

// outdated reports whether the monitors may rely on a waiter that has left, or that holds the lock
// by now. Its live session would hide the dead ones before it. One small request checks that the
// entries within the monitors' depth exist, and that enough others are ahead of them.
func (q *waiter) outdated(ctx context.Context, ahead []Entry) bool {
	if len(ahead) <= q.holders {
		return false // all holders are watched
	}
	if len(ahead) <= 2 {
		return false // no entry stands between the nearest and the furthest
	}
	depth := q.monitors.nextDepth(ahead, q.holders)
	nearest := ahead[max(0, len(ahead)-depth):]
	if len(nearest) > maxChecked {
		return true
	}
	request := client.Await{Glob: q.sp.root() + "/e/*", Before: nearest[0].Rev}
	for _, e := range nearest {
		request.If = append(request.If, client.Unchanged(e.Path, e.Rev))
	}
	a, err := q.st.Await(ctx, request)
	return err != nil || a.Older < q.sp.Limit
}

// shortQueue is the largest number of entries that coverShortQueue watches.
const shortQueue = depthFactor * depthFactor

// coverShortQueue raises the monitors' depth so that it covers all entries ahead.
// If one waiter is silent and another has left, their machine may have shut down, and many may be
// dead. Behind 20 dead programs, this saves the step from 8 to 64 entries, or half a TTL.
//
// In a long queue, too many waiters would do so at once. So would the readers behind a writer.
func (q *waiter) coverShortQueue(ahead []Entry) {
	if len(ahead) <= shortQueue && !q.sp.Shared {
		q.monitors.depth = max(q.monitors.depth, shortQueue)
	}
}

// disown returns a copy of list in which the entries of the session id have no session. They keep
// their positions, but the monitors ignore them.
func disown(list []Entry, id string) []Entry {
	list = slices.Clone(list)
	for i := range list {
		if list[i].Session == id {
			list[i].Session = ""
		}
	}
	return list
}

// watch waits for the deletion that may let this entry hold the lock. If all
// entries ahead must go first, it waits for the one directly ahead, so that a
// release wakes one client. Otherwise the first waiter must see every release, and
// every waiter must notice when it becomes the first (semaphore.go).
//
// If the entry directly ahead leaves and the wait continues, another session must be
// watched. watch then calls moved with the path of the entry that is now directly ahead.
func (q *waiter) watch(ctx context.Context, ahead []Entry, moved func(next string)) error {
	next := ahead[len(ahead)-1].Path
	if q.usesAwait {
		return q.awaitTurn(ctx, next, moved)
	}
	if q.sp.Limit > 1 && len(ahead) > q.sp.Limit {
		if err := q.awaitFront(ctx, next, moved); err != errCannotAwait {
			return err
		}
	}
	glob := next
	enough := len(ahead) - 1
	if q.sp.Limit > 1 {
		glob = q.sp.root() + "/e/*"
		enough = min(enough, q.sp.Limit)
	}
	left := map[string]bool{}
	for _, e := range ahead {
		left[e.Path] = true
	}
	for ev, err := range q.st.Watch(ctx, glob, client.From(q.watchFrom), client.NoResync()) {
		if errors.Is(err, client.ErrTooLate) {
			return q.restartWatch(ctx)
		}
		if err != nil {
			return err
		}
		q.watchFrom = ev.Rev + 1
		if !ev.Del {
			continue
		}
		delete(left, ev.Path)
		if len(left) == 0 {
			q.clearedAt = ev.Rev
		}
		if len(left) <= enough {
			return nil
		}
		if ev.Path == next {
			for !left[next] {
				ahead = ahead[:len(ahead)-1]
				next = ahead[len(ahead)-1].Path
			}
			moved(next)
		}
	}
	return ctx.Err()
}

// restartWatch makes the next watch start at the current rev. The read before that
// watch shows what happened earlier.
func (q *waiter) restartWatch(ctx context.Context) error {
	rev, err := q.st.Rev(ctx)
	if err == nil {
		q.watchFrom = rev + 1
	}
	return err
}

// awaitTurn waits until the entry holds the lock. next is the entry directly ahead,
// and moved is as in watch.
func (q *waiter) awaitTurn(ctx context.Context, next string, moved func(next string)) error {
	request := q.request(max(timing.Of(q.s.TTL()).Interval, time.Second))
	request.Known = next
	for {
		a, err := q.await(ctx, request)
		switch {
		case err != nil:
			return err
		case a.Newest == nil:
			q.granted = true
			return nil
		case a.Newest.Path != request.Known:
			request.Known = a.Newest.Path
			moved(a.Newest.Path)
		}
	}
}
