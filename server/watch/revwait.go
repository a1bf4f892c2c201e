package watch

import (
	"container/heap"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

var (
	errRevTimeout     = errors.New("watch: the deadline passed before the rev existed")
	errRevWaitersFull = errors.New("watch: too many requests wait for a future rev")
)

// revWaiters is a set of requests that wait until the store reaches a rev. Set
// limit before use. It is safe for concurrent use.
type revWaiters struct {
	limit int
	// next is the lowest rev that a request waits for, or 0 if there is no request.
	// advance runs for every log entry. It checks next first, so it rarely needs
	// the lock.
	next atomic.Int64

	mu   sync.Mutex
	heap revHeap
}

// revWaiter is a waiting request. Its fields are guarded by revWaiters.mu.
type revWaiter struct {
	rev   int64
	index int // in the heap; -1 after removal
	timer *time.Timer
	done  func(error)
}

// wait calls done exactly once, unless cancel prevents it: with nil when the store
// reaches rev, with errRevTimeout after the timeout, or immediately with
// errRevWaitersFull. now returns the store's current rev. done runs on any
// goroutine, without locks held, and must not block. cancel can be called at any
// time. It returns true if done will never be called.
func (w *revWaiters) wait(rev int64, timeout time.Duration, now func() int64, done func(error)) (cancel func() bool) {
	x := &revWaiter{rev: rev, done: done}
	w.mu.Lock()
	if len(w.heap) >= w.limit {
		w.mu.Unlock()
		done(errRevWaitersFull)
		return func() bool { return false }
	}
	heap.Push(&w.heap, x)
	w.next.Store(w.heap[0].rev)
	x.timer = time.AfterFunc(timeout, func() {
		if w.remove(x) {
			done(errRevTimeout)
		}
	})
	w.mu.Unlock()
	// Apply updates the rev of the store before advance loads next. This goroutine
	// stores next before it loads the rev. So at least one of them sees the other's
	// change.
	w.advance(now())
	return func() bool {
		removed := w.remove(x)
		if removed {
			x.timer.Stop()
		}
		return removed
	}
}

// remove removes x and reports whether it was still in the heap.
func (w *revWaiters) remove(x *revWaiter) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if x.index < 0 {
		return false
	}
	heap.Remove(&w.heap, x.index)
	w.setNext()
	return true
}

func (w *revWaiters) setNext() {
	if len(w.heap) == 0 {
		w.next.Store(0)
		return
	}
	w.next.Store(w.heap[0].rev)
}

// advance completes the waits for revs up to rev.
func (w *revWaiters) advance(rev int64) {
	if next := w.next.Load(); next == 0 || next > rev {
		return
	}
	var ready []*revWaiter
	w.mu.Lock()
	for len(w.heap) > 0 && w.heap[0].rev <= rev {
		ready = append(ready, heap.Pop(&w.heap).(*revWaiter))
	}
	w.setNext()
	w.mu.Unlock()
	for _, x := range ready {
		x.timer.Stop()
		x.done(nil)
	}
}

func (w *revWaiters) len() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.heap)
}

// revHeap is a min-heap by rev for container/heap.
type revHeap []*revWaiter

func (h revHeap) Len() int           { return len(h) }
func (h revHeap) Less(i, j int) bool { return h[i].rev < h[j].rev }
func (h revHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index = i
	h[j].index = j
}

func (h *revHeap) Push(x any) {
	w := x.(*revWaiter)
	w.index = len(*h)
	*h = append(*h, w)
}

func (h *revHeap) Pop() any {
	old := *h
	w := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	w.index = -1
	return w
}

// RevWaiters returns the number of requests that wait for a future rev.
func (h *Hub) RevWaiters() int { return h.revs.len() }

// WhenRev calls done when the applied rev reaches rev. See revWaiters.wait.
func (h *Hub) WhenRev(rev int64, timeout time.Duration, done func(error)) (cancel func() bool) {
	return h.revs.wait(rev, timeout, h.Machine.Rev, done)
}

// WaitRev returns when the applied rev has reached rev.
func (h *Hub) WaitRev(ctx context.Context, who access.Caller, rev int64) *doozerpb.Error {
	if h.Machine.Rev() >= rev {
		return nil
	}
	share := h.Shares.Of(h.Machine.Permit(who))
	if e := share.Reserve(quota.RevWaits, 1); e != nil {
		return e
	}
	defer share.Release(quota.RevWaits, 1)
	done := make(chan error, 1)
	cancel := h.WhenRev(rev, h.Limits.TimeLeft(ctx), func(err error) { done <- err })
	defer cancel()
	select {
	case err := <-done:
		if err == nil {
			return h.quarantineError()
		}
		return h.RevError(err, rev)
	case <-ctx.Done():
		return h.RevError(errRevTimeout, rev)
	case <-h.Serving.Done():
		return wire.Stopping()
	case <-h.Machine.QuarantineBegun():
		return h.quarantineError()
	}
}

// RevError returns the error for a request whose wait for rev failed. A timeout is
// DEADLINE, not NO_QUORUM, because a rev that doesn't exist yet says nothing about
// the cluster.
func (h *Hub) RevError(err error, rev int64) *doozerpb.Error {
	if errors.Is(err, errRevWaitersFull) {
		return wire.Overloaded("the node has reached its limit of %d requests that wait for a future rev", h.Limits.RevWaiters)
	}
	return wire.Errorf(doozerpb.Code_DEADLINE, "rev %d does not exist yet: the node is at %d", rev, h.Machine.Rev())
}

// quarantineError returns an error if the node is quarantined.
func (h *Hub) quarantineError() *doozerpb.Error {
	if reason := h.Machine.Quarantined(); reason != "" {
		return wire.Quarantined(reason)
	}
	return nil
}
