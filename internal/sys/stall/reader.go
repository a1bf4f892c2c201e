package stall

import "sync"

// Reader repeats a read whose result seldom changes. The zero Reader is ready for use.
type Reader[T any] struct {
	mu    sync.Mutex // guards the fields below
	call  *call
	value T
	known bool // a read has ended
}

// Read calls read, unless an earlier call is still running. It waits only for a fast disk, and
// returns the newest result. ok is false if no read has ended yet.
func (r *Reader[T]) Read(read func() T) (value T, ok bool) {
	r.begin(read).await(readPatience)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.value, r.known
}

// begin returns the running read, or a new one.
func (r *Reader[T]) begin(read func() T) *call {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.call.running() {
		return r.call
	}
	r.call = start(func() {
		value := read()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.value = value
		r.known = true
	})
	return r.call
}

// Stalled reports whether the current read has taken longer than Limit.
func (r *Reader[T]) Stalled() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.call.stalled()
}
