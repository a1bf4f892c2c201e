package client

import (
	"context"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// registeredID is one client id and its sequence numbers. The first three fields are
// constant; ids.mu guards the others.
type registeredID struct {
	id uint64
	// timeline is the timeline in which the id was registered. The id is not valid in any
	// other timeline.
	timeline pipe.Timeline
	window   uint64

	// next is the next sequence number to assign, and low the lowest number that is
	// still in use. done reports which numbers from low to next-1 have been
	// released, at index seq % window. It is nil until writes complete out of order.
	// Invariant: low <= next <= low+window.
	next, low uint64
	done      []bool
	// seqFreed is notified when a number becomes free after all were in use.
	seqFreed sleep.Broadcast
}

// idAllocator assigns ids to writes. It registers a client id before the first write, and
// another one whenever the cluster has forgotten the current one.
//
// The store applies a write only if seq < ack+window, and it forgets the results
// below ack. So ids assigns numbers only within the window above the lowest number
// in use. A number is released only when the write's caller has the result, or when
// the write will not be sent again.
type idAllocator struct {
	mu sync.Mutex
	// current is the lease for the next write, or nil.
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
		l := a.current
		if l != nil && l.next-l.low < l.window {
			k.clientID = l
			k.ID = pipe.WriteID{Client: l.id, Seq: l.next, Ack: l.low}
			l.next++
			a.mu.Unlock()
			return nil
		}
		var err error
		switch {
		case l != nil:
			room := l.seqFreed.Next()
			a.mu.Unlock()
			err = a.waitForSeq(ctx, k, l, room)
		case a.registering != nil:
			making := a.registering
			a.mu.Unlock()
			err = await(ctx, making, k.Deadline)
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

// waitForSeq waits until l has a free number. After windowWait, it makes further
// writes use a new client id, so that a single hanging write can't block all
// others.
func (a *idAllocator) waitForSeq(ctx context.Context, k *call, l *registeredID, room <-chan struct{}) error {
	soon := time.Now().Add(windowWait)
	if k.Deadline.Before(soon) {
		soon = k.Deadline
	}
	err := await(ctx, room, soon)
	if err == nil || ctx.Err() != nil || !time.Now().Before(k.Deadline) {
		return err
	}
	a.expire(l)
	return nil
}

// registerNext registers a client id. The caller has set a.registering.
func (a *idAllocator) registerNext(ctx context.Context, deadline time.Time) error {
	res, begun, err := a.register(ctx, deadline)
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.registering)
	a.registering = nil
	if err != nil {
		return err
	}
	window := uint64(res.GetWindow())
	a.current = &registeredID{
		id: res.GetClient(), timeline: begun, window: window, next: 1, low: 1,
	}
	return nil
}

// release marks k's number as done: the write has a result or will not be sent
// again. The store may reject the number from now on.
func (a *idAllocator) release(k *call) {
	l := k.clientID
	if l == nil {
		return
	}
	seq := k.ID.Seq
	k.clientID = nil
	k.ID = pipe.WriteID{}
	a.mu.Lock()
	defer a.mu.Unlock()
	if seq != l.low {
		if l.done == nil {
			l.done = make([]bool, l.window)
		}
		l.done[seq%l.window] = true
		return
	}
	full := l.next-l.low >= l.window
	l.low++
	for l.done != nil && l.low < l.next && l.done[l.low%l.window] {
		l.done[l.low%l.window] = false
		l.low++
	}
	if full {
		l.seqFreed.Notify()
	}
}

// expire makes further writes use a new client id instead of l.
func (a *idAllocator) expire(l *registeredID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current == l {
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
