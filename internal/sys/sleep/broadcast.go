package sleep

import "sync"

// Broadcast wakes all goroutines that wait for a change. The zero value is ready to use, and
// it is safe for concurrent use.
type Broadcast struct {
	mu sync.Mutex
	c  chan struct{} // nil if no goroutine waits; guarded by mu
}

// Next returns a channel that the next Notify closes. To miss no change, call it before
// reading the state, or under the mutex of the state.
func (b *Broadcast) Next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.c == nil {
		b.c = make(chan struct{})
	}
	return b.c
}

// Notify closes the channels that Next has returned.
func (b *Broadcast) Notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.c != nil {
		close(b.c)
		b.c = nil
	}
}
