package cli

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/doozer-store/doozer/client"
)

// Verbs that wait for something in the store (watch, wait, lock, elect, run) also
// wait until the store is reachable, because they may be started while the machine
// boots.

// OpenWaiting is like client.Open, but retries until a node responds or ctx is
// done.
func (c *Env) OpenWaiting(ctx context.Context, opts ...client.Option) (db *client.Client, err error) {
	err = c.UntilReachable(ctx, func() error {
		db, err = client.Open(ctx, c.URI, opts...)
		return err
	})
	return db, err
}

// UntilReachable calls fn until it succeeds, fails for another reason than an
// unreachable store, or ctx is done. After waitNoticeDelay it prints the reason on
// stderr, and again whenever the reason changes. If ctx reaches its deadline,
// UntilReachable returns the last error of fn.
func (c *Env) UntilReachable(ctx context.Context, fn func() error) error {
	retry := Backoff{First: RetrySlot, Limit: MaxRetrySlot}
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
		if !Pause(ctx, retry.Next(0, rand.Float64())) {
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
