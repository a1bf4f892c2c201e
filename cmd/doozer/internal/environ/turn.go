package environ

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/line"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// turn is the permission to restart the program. It has its own session, so that an idle instance
// sends no heartbeats. The zero turn is one without a lock.
type turn struct {
	session *session.Session
	life    *session.Life
	place   *line.Place
	trouble string // what the lock's note says
}

// awaitTurn waits until this instance may restart. purpose names the changes.
func (c *command) awaitTurn(ctx context.Context, db *client.Client, purpose string) (*turn, error) {
	if c.settle == 0 {
		return &turn{}, nil
	}
	t, err := c.acquire(ctx, db, purpose)
	if !errors.Is(err, client.ErrDenied) {
		return t, err
	}
	c.Warn("several instances may restart at once, since this key lacks '--lock " + c.lock + "': " + cli.Reason(err))
	return &turn{}, sleep.For(ctx, rand.N(c.settle))
}

// acquire waits for the lock, which is the same as that of 'doozer lock'.
func (c *command) acquire(ctx context.Context, db *client.Client, purpose string) (_ *turn, err error) {
	t := &turn{}
	if t.session, err = session.Open(ctx, db, session.Who(c.argv[0])); err != nil {
		return nil, err
	}
	t.place, err = line.Enter(ctx, t.session, line.Spec{
		Name: c.lock, Mode: "mutex", Why: purpose,
		OutlastsOutage: true, // otherwise each outage would pass a bad value on to one more instance
		Waits:          func() { c.Warn("waiting for its turn to get " + purpose + "; see 'doozer locks " + c.lock + "'") },
	})
	if err == nil {
		t.life, err = t.session.Life(ctx)
	}
	if err != nil {
		t.end()
		return nil, err
	}
	return t, nil
}

// confirm asks the store whether the lock is still held, and shows trouble to those who look at the
// lock. If the lock is lost, the error wraps session.ErrLost.
func (t *turn) confirm(ctx context.Context, db *client.Client, trouble string) error {
	if t.place == nil {
		return nil
	}
	f, err := db.Get(ctx, t.place.Path())
	switch {
	case errors.Is(err, client.ErrNotExist), err == nil && f.Rev != t.place.Token():
		return session.ErrLost
	case err != nil:
		return err
	}
	select {
	case <-t.expired():
		return session.ErrLost
	default:
	}
	if trouble == t.trouble {
		return nil
	}
	note := ""
	if trouble != "" {
		note = "stopped here: " + trouble
	}
	if err := t.place.SetNote(ctx, note); err != nil && !errors.Is(err, client.ErrTooLarge) { // a full store must not block an undo
		return err
	}
	t.trouble = trouble
	return nil
}

// expired returns a channel that is closed when the session has expired. t may be nil.
func (t *turn) expired() <-chan struct{} {
	if t == nil || t.life == nil {
		return nil
	}
	return t.life.Dead()
}

// end releases the lock. If that fails, the next instance waits until the session has expired.
func (t *turn) end() {
	if t.session != nil {
		_ = t.session.Close()
	}
}
