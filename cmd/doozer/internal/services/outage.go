package services

import (
	"context"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
)

// reportOutages prints a line with the reason when s is lost, and another when it is
// back. It returns when ctx is done.
func (c *command) reportOutages(ctx context.Context, s *session.Session) {
	for lost := false; ctx.Err() == nil; {
		life, err := s.Life(ctx)
		if err != nil {
			return
		}
		span, err := life.Span(ctx)
		if err != nil {
			continue // with the next life
		}
		if lost {
			c.Warn("the session is back")
		}
		select {
		case <-span.Done():
			lost = true
			c.Warn("waiting for the store: " + context.Cause(span).Error())
		case <-ctx.Done():
		}
	}
}

// withReportedSession is withSession for a verb that can do nothing while its
// session is lost.
func (c *command) withReportedSession(ctx context.Context, ttl time.Duration, fn func(*client.Client, *session.Session) error, opts ...session.Option) error {
	return c.withSession(ctx, ttl, func(db *client.Client, s *session.Session) error {
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		wg.Go(func() { c.reportOutages(ctx, s) })
		return fn(db, s)
	}, opts...)
}
