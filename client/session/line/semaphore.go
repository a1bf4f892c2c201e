package line

import (
	"context"
	"errors"
	"slices"

	"github.com/doozer-store/doozer/client"
)

// Any holder of a semaphore may release it first, so the first waiters watch the whole queue.
// The others need not. While the Limit+1 entries directly ahead of a waiter exist, it neither
// holds the semaphore nor is the first waiter. So it waits only for these.

// maxAwaitedLimit is the highest Limit for which that pays. A node charges each awaited entry
// to the quota of watches, and the waiter sends the list again with every Await. With a higher
// Limit, all waiters watch the whole queue.
const maxAwaitedLimit = 8

// isFarBack reports whether a waiter behind these entries uses awaitFront. No holder is
// then among the entries that it waits for.
func (sp *Spec) isFarBack(ahead []Entry) bool {
	return sp.Limit > 1 && sp.Limit <= maxAwaitedLimit && len(ahead) > 2*sp.Limit
}

// awaitFront waits until the entry may be near the front of the queue.
//
// If the oldest of the awaited entries is deleted, the queue has probably advanced that far.
// Another one has probably given up, so the next older entry takes its place. That saves a
// read of the queue by each waiter behind it.
func (q *waiter) awaitFront(ctx context.Context, ahead []Entry) error {
	ahead = slices.Clone(ahead)
	for q.sp.isFarBack(ahead) {
		oldest := len(ahead) - q.sp.Limit - 1
		i, err := q.awaitDeletion(ctx, ahead[oldest:])
		if err != nil {
			return err
		}
		if i == 0 {
			break
		}
		ahead = slices.Delete(ahead, oldest+i, oldest+i+1)
	}
	return q.restartWatch(ctx)
}

// awaitDeletion waits until one of the entries is gone, and returns its position in list.
func (q *waiter) awaitDeletion(ctx context.Context, list []Entry) (int, error) {
	last := len(list) - 1
	request := client.Await{Glob: list[last].Path, Before: q.entry.Rev, For: q.awaitTime()}
	for _, e := range list[:last] {
		request.If = append(request.If, client.Unchanged(e.Path, e.Rev))
	}
	for {
		a, err := q.st.Await(ctx, request)
		if mismatch, ok := errors.AsType[*client.RevMismatchError](err); ok {
			return mismatch.Index, nil
		}
		if err != nil || a.Newest == nil {
			return last, err
		}
	}
}
