package stall

import (
	"sync/atomic"
	"time"
)

// Worker makes calls whose results are needed. The zero Worker is ready for use.
type Worker struct {
	call atomic.Pointer[call]
}

// Do calls fn after any earlier call has ended, and returns its error. If either call stalls, Do
// returns ErrStalled as soon as giveUp returns true. fn may then still be running, so the caller
// must not use what it writes. Calls of Do must not overlap.
func (w *Worker) Do(fn func() error, giveUp func() bool) error {
	if !finish(w.call.Load(), giveUp) {
		return ErrStalled
	}
	var err error
	c := start(func() { err = fn() })
	w.call.Store(c)
	if !finish(c, giveUp) {
		return ErrStalled
	}
	return err
}

// finish waits until c has ended. It returns false if it gives up.
func finish(c *call, giveUp func() bool) bool {
	for c.running() {
		if c.stalled() && giveUp() {
			return false
		}
		c.await(time.Since(c.began) + urgencyPoll)
	}
	return true
}

// Stalled reports whether the current call has taken longer than Limit.
func (w *Worker) Stalled() bool { return w.call.Load().stalled() }
