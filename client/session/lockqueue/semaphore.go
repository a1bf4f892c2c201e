package lockqueue

import (
	"context"
	"errors"
	"time"
)

// Any holder of a semaphore may release it first, so the first waiter watches the whole queue.
// The others let a node count the entries ahead. A release then wakes only the waiter that gets
// the semaphore, and the waiter that becomes the first.

// frontAwaitTime is long, because each request costs the node a scan of the queue. The node
// drops an abandoned request when its entry is deleted.
const frontAwaitTime = time.Minute

// errCannotAwait means that the waiter must watch the whole queue instead.
var errCannotAwait = errors.New("the node does not wait for the front of the queue")

// awaitFront waits until the entry is the first waiter, or holds the semaphore. next is the entry
// directly ahead. It returns errCannotAwait if the client has too many pending Awaits.
func (w *waiter) awaitFront(ctx context.Context, next string) error {
	request := w.awaitRequest(frontAwaitTime)
	request.Known = next
	request.AtMost = w.sp.Limit
	for {
		a, err := w.await(ctx, request)
		switch {
		case err != nil:
			return err
		case a.Older <= w.sp.Limit:
			w.watchFrom = a.Rev + 1
			return nil
		case a.Newest.Path != request.Known:
			request.Known = a.Newest.Path
			w.monitor(0, directlyAhead(a))
		case !a.Waited:
			return errCannotAwait
		}
	}
}
