package cli

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/internal/sleep"
)

// Backoff computes the delay before the next attempt. The delay starts at First and
// doubles each time, up to Limit.
type Backoff struct {
	First, Limit time.Duration
	last         time.Duration // 0 before the first attempt
}

// Next returns the delay after an attempt that ran for the given time. If the
// attempt ran longer than Limit, the delay starts at First again. random, from 0 to
// 1, shortens the delay by up to half, so that instances that failed together don't
// restart together.
func (b *Backoff) Next(ran time.Duration, random float64) time.Duration {
	if ran > b.Limit {
		b.last = 0
	}
	b.last = min(max(2*b.last, b.First), b.Limit)
	return time.Duration(float64(b.last) * (1 - random/2))
}

// Pause waits for d. It returns false if ctx is done first.
func Pause(ctx context.Context, d time.Duration) bool { return sleep.For(ctx, d) == nil }
