package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// WithClient runs fn with a client of the store. --timeout limits the whole call.
func (e *Env) WithClient(ctx context.Context, fn func(ctx context.Context, db *client.Client) error, opts ...client.Option) error {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout.Limit)
	defer cancel()
	return e.WithCalls(ctx, fn, opts...)
}

// WithCalls is like WithClient, but --timeout limits each call instead of all calls
// together.
func (e *Env) WithCalls(ctx context.Context, fn func(ctx context.Context, db *client.Client) error, opts ...client.Option) error {
	opening, cancel := context.WithTimeout(ctx, e.Timeout.Limit)
	defer cancel()
	db, err := client.Open(opening, e.URI, e.clientOptions(opts...)...)
	if err != nil {
		return err
	}
	defer db.Close()
	if err := e.checkSubject(ctx, db); err != nil {
		return err
	}
	return fn(ctx, db)
}

// WithUnbounded is like WithClient, but for verbs that wait for changes. They also
// wait until the store is reachable, because they may be started while the machine
// boots. --timeout limits them only if the user set it.
func (e *Env) WithUnbounded(ctx context.Context, fn func(ctx context.Context, db *client.Client) error, opts ...client.Option) error {
	ctx, cancel := e.IfTimeoutGiven(ctx)
	defer cancel()
	var db *client.Client
	err := e.UntilReachable(ctx, func() (err error) {
		db, err = client.Open(ctx, e.URI, e.clientOptions(opts...)...)
		return err
	})
	if err != nil {
		return err
	}
	defer db.Close()
	e.Monitor(db)
	if err := e.checkSubject(ctx, db); err != nil {
		return err
	}
	return fn(ctx, db)
}

// IfTimeoutGiven returns a context that --timeout limits only if the user set it.
func (e *Env) IfTimeoutGiven(ctx context.Context) (context.Context, context.CancelFunc) {
	if e.Timeout.Given {
		return context.WithTimeout(ctx, e.Timeout.Limit)
	}
	return context.WithCancel(ctx)
}

// OpenOther returns a client of a second store. target has the format of -a, and
// flag is the flag that it came from.
func (e *Env) OpenOther(ctx context.Context, flag, target string) (*client.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout.Limit)
	defer cancel()
	db, err := client.Open(ctx, withPorts(target), e.clientOptions()...)
	if errors.Is(err, client.ErrBadTarget) {
		return nil, Usagef("%s %s: %s", flag, target, ErrorText(err))
	}
	if err != nil {
		return nil, Exit(StatusError, fmt.Errorf("%s %s: %s", flag, target, ErrorText(err)))
	}
	return db, nil
}

// clientOptions adds the options that all clients have. Requests to a single node
// go to the node that the user named.
func (e *Env) clientOptions(opts ...client.Option) []client.Option {
	return append(append(opts, client.WithTimeout(e.Timeout.Limit), client.WithTargetFirst()), e.Options...)
}

// Open is like client.Open for the store of this invocation. --timeout limits each call.
func (e *Env) Open(ctx context.Context, opts ...client.Option) (*client.Client, error) {
	db, err := client.Open(ctx, e.URI, append(append(opts, client.WithTimeout(e.Timeout.Limit)), e.Options...)...)
	if err == nil {
		e.Monitor(db)
	}
	return db, err
}

// OpenSession opens a client and a session, which the caller must close. For each of
// them, it waits up to wait for a store that is not reachable. A negative wait means
// until ctx is done. It calls QueueLog.
func (e *Env) OpenSession(ctx context.Context, wait time.Duration, opts ...session.Option) (db *client.Client, s *session.Session, err error) {
	e.QueueLog()
	retry := func(open func() error) error {
		if wait == 0 {
			return open()
		}
		if wait < 0 {
			return e.UntilReachable(ctx, open)
		}
		limited, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		return e.UntilReachable(limited, open)
	}
	if err := retry(func() error { db, err = e.Open(ctx); return err }); err != nil {
		return nil, nil, err
	}
	if err := retry(func() error { s, err = session.Open(ctx, db, opts...); return err }); err != nil {
		db.Close()
		return nil, nil, err
	}
	return db, s, nil
}

// UntilReachable calls fn until it succeeds, fails for another reason than an
// unreachable store, or ctx is done. After waitNoticeDelay it prints the reason on
// stderr, and again whenever the reason changes, unless Monitor has reported the outage.
// If ctx reaches its deadline, UntilReachable returns the last error of fn.
func (e *Env) UntilReachable(ctx context.Context, fn func() error) error {
	retry := backoff.Backoff{Min: RetryPause, Max: MaxRetryPause}
	reported := ""
	began := time.Now()
	for {
		err := fn()
		if err == nil && reported != "" {
			e.EndOutage(storeIsBack)
		}
		if err == nil || ctx.Err() != nil || !IsUnreachable(err) {
			return err
		}
		switch text := ErrorText(err); {
		case text == reported || time.Since(began) < waitNoticeDelay:
		case reported != "":
			e.printOutage(text + waitingForStore)
			reported = text
		case e.BeginOutage(text + waitingForStore):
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
