package sleep

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		start := time.Now()
		if err := For(ctx, 2*time.Second); err != nil || time.Since(start) != 2*time.Second {
			t.Errorf("before the deadline: %v after %v", err, time.Since(start))
		}
		if err := For(ctx, time.Hour); err != context.DeadlineExceeded || time.Since(start) != 3*time.Second {
			t.Errorf("beyond the deadline: %v after %v", err, time.Since(start))
		}
	})
}

// TestWake checks that a call is not lost while the goroutine is busy, and never blocks.
func TestWake(t *testing.T) {
	c := make(chan struct{}, 1)
	Wake(c)
	Wake(c)
	if len(c) != 1 {
		t.Errorf("two calls wake the goroutine %d times, want once", len(c))
	}
}

func TestBroadcast(t *testing.T) {
	closed := func(c <-chan struct{}) bool {
		select {
		case <-c:
			return true
		default:
			return false
		}
	}
	var b Broadcast
	b.Notify()
	first, second := b.Next(), b.Next()
	if closed(first) {
		t.Error("an earlier Notify has closed the channel")
	}
	b.Notify()
	if !closed(first) || !closed(second) || closed(b.Next()) {
		t.Error("Notify must close all earlier channels, and no later one")
	}
}
