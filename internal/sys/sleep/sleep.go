// Package sleep pauses a goroutine in a way that a context can interrupt, and wakes
// goroutines that wait for work or for a change.
package sleep

import (
	"context"
	"time"
)

// For waits for d. It returns the error of ctx if ctx is done first.
func For(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Err is like ctx.Err, but returns DeadlineExceeded as soon as the deadline has passed.
// A call can fail for that deadline before ctx is done, because gRPC has its own timer.
func Err(ctx context.Context) error {
	if t, ok := ctx.Deadline(); ok && !time.Now().Before(t) {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}

// Wake wakes the goroutine that waits for c, which has a buffer of one. It never
// blocks: several calls before the goroutine runs count as one.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// IsClosed reports whether c is closed, without waiting. Nothing may be sent on c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
