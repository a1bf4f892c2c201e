package lock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/line"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/sleep"
)

// withdrawalPoll is the time between two looks for an entry that is being withdrawn.
const withdrawalPoll = 20 * time.Millisecond

// awaitTurn waits for the turn.
func (r *holder) awaitTurn(ctx context.Context, s *session.Session) (turn, error) {
	stopNotice := r.c.startNotice(ctx, s)
	defer stopNotice()
	waiting := ctx
	if r.wait > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, r.wait)
		defer cancel()
	}
	t, err := r.acquire(waiting, s, r.wait == 0)
	if err != nil && waiting.Err() != nil && ctx.Err() == nil {
		t, err := r.lastTry(ctx, s)
		if err == nil || errors.Is(err, line.ErrConf) {
			return t, err
		}
		if errors.Is(err, line.ErrHeld) { // so the store is reachable, even if the wait ended in a request
			return nil, r.notAcquired()
		}
	}
	switch {
	case err == nil:
		return t, nil
	case errors.Is(err, line.ErrHeld):
		return nil, cli.Exit(cli.StatusNotAcquired, errors.New(r.busy))
	case ctx.Err() != nil:
		return nil, err
	case cli.IsUnreachable(err):
		return nil, cli.Exit(cli.StatusUnreachable, withoutName(err))
	case waiting.Err() != nil:
		return nil, r.notAcquired()
	}
	return nil, err
}

func (r *holder) notAcquired() error {
	return cli.Exit(cli.StatusNotAcquired, fmt.Errorf("not acquired within %v", r.wait))
}

// lastTry follows a wait that has run out. A new process needs the holder's whole TTL to prove that
// it is dead, and the wait may be shorter. If a holder seems dead, the try takes the rest of that
// time. An outage ends it at the session's deadline.
func (r *holder) lastTry(ctx context.Context, s *session.Session) (turn, error) {
	span, err := r.awaitWithdrawal(ctx, s)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(span, cancel)()
	t, err := r.acquire(ctx, s, true)
	if !errors.Is(err, line.ErrHeld) {
		return t, err
	}
	ended := r.endDeadHolder(ctx, s)
	if !ended {
		return nil, err
	}
	return r.acquire(ctx, s, true)
}

// endDeadHolder ends the session of a dead holder that keeps others waiting, and reports whether
// there was one. A try leaves that to the waiters in the queue, but their waits may all be too short too.
func (r *holder) endDeadHolder(ctx context.Context, s *session.Session) bool {
	queue, _, err := line.ReadOrder(ctx, s.Store(), r.c.Subject)
	if err != nil {
		return false
	}
	holders := queue.Entries[:queue.Holders]
	if len(holders) == len(queue.Entries) { // without waiters, the try has checked them
		return false
	}
	overdue, _ := line.Overdue(ctx, s.Store(), s.ID(), holders, queue.Conf.Limit) // none after an error
	if len(overdue) == 0 {
		return false
	}
	dead, _ := session.Challenge(ctx, s.Store(), overdue[0].Session)
	return dead
}

// awaitWithdrawal waits until the session has left the queue, because a try would take its entry
// for a rival's. It returns the session's current span.
func (r *holder) awaitWithdrawal(ctx context.Context, s *session.Session) (span context.Context, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.c.Timeout.Limit)
	defer cancel()
	life, err := s.Life(ctx)
	if err != nil {
		return nil, err
	}
	if life.Deadline() == 0 {
		return nil, session.ErrLost
	}
	// The request that creates the entry may still be on its way.
	if err := life.Fence(ctx); err != nil {
		return nil, err
	}
	for {
		own, err := line.EntriesOf(ctx, s.Store(), life.ID(), r.c.Subject)
		if err != nil {
			return nil, err
		}
		if len(own) == 0 {
			return life.Span(ctx)
		}
		if err := sleep.For(ctx, withdrawalPoll); err != nil {
			return nil, err
		}
	}
}
