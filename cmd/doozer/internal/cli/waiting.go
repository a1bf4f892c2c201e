package cli

import (
	"context"
	"errors"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/backoff"
	"github.com/doozer-store/doozer/internal/sleep"
)

// UntilReachable calls fn until it succeeds, fails for another reason than an
// unreachable store, or ctx is done. After waitNoticeDelay it prints the reason on
// stderr, and again whenever the reason changes. If ctx reaches its deadline,
// UntilReachable returns the last error of fn.
func (c *Env) UntilReachable(ctx context.Context, fn func() error) error {
	retry := backoff.Backoff{Min: RetryPause, Max: MaxRetryPause}
	reported, began := "", time.Now()
	for {
		err := fn()
		if err == nil || ctx.Err() != nil || !IsUnreachable(err) {
			return err
		}
		if text := Reason(err); text != reported && time.Since(began) >= waitNoticeDelay {
			c.Warn(text + "; waiting for the store")
			reported = text
		}
		if sleep.For(ctx, retry.Fail()) != nil {
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return err
			}
			return ctx.Err()
		}
	}
}

// IsUnreachable reports whether err means that the store could not serve the
// request.
func IsUnreachable(err error) bool { return client.Unavailable(err) }
