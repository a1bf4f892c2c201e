package recipe

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Programs sweep about once per interval, even if they all exit long before each has had a turn.
func TestSweepOfNewPrograms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const programs, intervals = 1000, 300
		ctx, cancel := context.WithTimeout(t.Context(), intervals*time.Minute)
		defer cancel()
		var sweeps atomic.Int64
		var wg sync.WaitGroup
		for range programs {
			wg.Go(func() { Sweep(ctx, time.Minute, func() int { return programs }, func() { sweeps.Add(1) }) })
		}
		wg.Wait()
		// The limits are ten standard deviations from the mean.
		if n := sweeps.Load(); n < intervals/2 || n > intervals*3/2 {
			t.Errorf("%d sweeps in %d intervals", n, intervals)
		}
	})
}
