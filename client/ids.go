package client

import (
	"context"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// A registeredID is a client id that the cluster has issued, with its sequence numbers. The two
// together identify a write. The first three fields are constant; idAllocator.mu guards the others.
type registeredID struct {
	id uint64
	// timeline is the timeline in which the id was registered. The id is not valid in any
	// other timeline.
	timeline pipe.Timeline
	// window is how far a sequence number may be ahead of the lowest one in use.
	window uint64

	// next is the next sequence number to assign. Invariant: low <= next <= low+window.
	next uint64
	// low is the lowest number that is still in use.
	low uint64
	// done reports which numbers from low to next-1 have been released, at index seq % window. It
	// is nil until writes complete out of order.
	done []bool
	// seqFreed is notified when a number becomes free after all were in use.
	seqFreed sleep.Broadcast
}

// idAllocator assigns ids to writes. It registers a client id before the first write, and
// another one whenever the cluster has forgotten the current one.
//
// Each write carries its sequence number seq, and as ack the lowest number in use
// (registeredID.low). The store applies a write only if seq < ack+window, and it forgets the
// results below ack. So the allocator assigns numbers only within the window above the lowest
// number in use. A number is released only when the write's caller has the result, or when the
// write will not be sent again.
type idAllocator struct {
	mu sync.Mutex
	// current is the client id for the next write, or nil.
	current *registeredID
	// registering is non-nil while a goroutine registers a client id. It is closed
	// when the registration finishes.
	registering chan struct{}
	// register registers a new client id with the cluster.
	register func(ctx context.Context, deadline time.Time) (*doozerpb.RegisterResponse, pipe.Timeline, error)
}

// acquire assigns an id to k. It waits until one is available.
func (a *idAllocator) acquire(ctx context.Context, k *call) error {
	for {
		a.mu.Lock()
		r := a.current
		if r != nil && r.next-r.low < r.window {
			k.clientID = r
			k.ID = pipe.WriteID{Client: r.id, Seq: r.next, Ack: r.low}
			r.next++
			a.mu.Unlock()
			return nil
		}
		var err error
		switch {
		case r != nil:
			seqFreed := r.seqFreed.Next()
			a.mu.Unlock()
			err = a.waitForSeq(ctx, k, r, seqFreed)
		case a.registering != nil:
			registering := a.registering
			a.mu.Unlock()
			err = await(ctx, registering, k.Deadline)
		default:
			a.registering = make(chan struct{})
			a.mu.Unlock()
			err = a.registerNext(ctx, k.Deadline)
		}
		if err != nil {
			return err
		}
	}
}

// waitForSeq waits until r has a free number. After windowWait, it makes further
// writes use a new client id, so that a single hanging write can't block all
// others.
func (a *idAllocator) waitForSeq(ctx context.Context, k *call, r *registeredID, seqFreed <-chan struct{}) error {
	soon := time.Now().Add(windowWait)
	if k.Deadline.Before(soon) {
		soon = k.Deadline
	}
	err := await(ctx, seqFreed, soon)
	if err == nil || ctx.Err() != nil || !time.Now().Before(k.Deadline) {
		return err
	}
	a.expire(r)
	return nil
}

// registerNext registers a client id. The caller has set a.registering.
func (a *idAllocator) registerNext(ctx context.Context, deadline time.Time) error {
	res, timeline, err := a.register(ctx, deadline)
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.registering)
	a.registering = nil
	if err != nil {
		return err
	}
	window := uint64(res.GetWindow())
	a.current = &registeredID{
		id: res.GetClient(), timeline: timeline, window: window, next: 1, low: 1,
	}
	return nil
}

// release marks k's number as done: the write has a result or will not be sent
// again. The store may reject the number from now on.
func (a *idAllocator) release(k *call) {
	r := k.clientID
	if r == nil {
		return
	}
	seq := k.ID.Seq
	k.clientID = nil
	k.ID = pipe.WriteID{}
	a.mu.Lock()
	defer a.mu.Unlock()
	if seq != r.low {
		if r.done == nil {
			r.done = make([]bool, r.window)
		}
		r.done[seq%r.window] = true
		return
	}
	full := r.next-r.low >= r.window
	r.low++
	for r.done != nil && r.low < r.next && r.done[r.low%r.window] {
		r.done[r.low%r.window] = false
		r.low++
	}
	if full {
		r.seqFreed.Notify()
	}
}

// expire makes further writes use a new client id instead of r.
func (a *idAllocator) expire(r *registeredID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current == r {
		a.current = nil
	}
}

// forget drops the current client id after the timeline changed.
func (a *idAllocator) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.current = nil
}

// await waits for ch until deadline. It returns the context's error if ctx is done
// first, and context.DeadlineExceeded at the deadline.
func await(ctx context.Context, ch <-chan struct{}, deadline time.Time) error {
	t := time.NewTimer(time.Until(deadline))
	defer t.Stop()
	select {
	case <-ch:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return context.DeadlineExceeded
	}
}
