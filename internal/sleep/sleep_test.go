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
