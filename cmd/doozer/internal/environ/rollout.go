package environ

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// rollout decides when the program is restarted. The goroutine of run owns it.
//
// Its rule is: an instance holds the lock, or waits for it, until its program has settled with the
// stored variables. So a change that fails goes no further, and the lock is free only when all
// instances are up to date.
type rollout struct {
	*command
	reports <-chan report
	changes chan<- variables

	program report
	// offered are the latest variables that the supervisor has got. If the program runs with
	// others, they have failed, and are not offered again.
	offered variables
	turn    *turn  // nil unless it is this instance's turn
	warned  string // the last error, until the program is up to date
}

// run follows the store until ctx is done. It connects again if the store was rebuilt.
func (r *rollout) run(ctx context.Context) {
	pauses := backoff.Backoff{Min: cli.RetryPause, Max: cli.MaxRetryPause}
	for {
		r.handleError(ctx, r.connect(ctx))
		if sleep.For(ctx, pauses.Fail()) != nil {
			return
		}
	}
}

// connect follows the store with one client, until ctx is done or that client is of no more use.
func (r *rollout) connect(ctx context.Context) error {
	db, err := r.Open(ctx, client.WithoutWait())
	if err != nil {
		return err
	}
	defer db.Close()
	r.cache.bind(db)
	// Closing the client ends the wait for a release that an outage holds up.
	defer context.AfterFunc(ctx, func() { time.AfterFunc(releaseLimit, func() { db.Close() }) })()
	defer r.endTurn()

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	changed := make(chan struct{}, 1)
	for _, dir := range r.dirs {
		var f *client.Follower
		err := r.UntilReachable(ctx, func() (err error) {
			f, err = client.Follow(ctx, db, dir+"/*")
			return err
		})
		if err != nil {
			return err
		}
		wg.Go(func() { cancel(r.relay(ctx, f, changed)) })
	}
	pauses := backoff.Backoff{Min: cli.RetryPause, Max: cli.MaxRetryPause}
	for ctx.Err() == nil {
		if err := r.step(ctx, db, changed); err != nil {
			r.handleError(ctx, err)
			_ = sleep.For(ctx, pauses.Fail())
			continue
		}
		pauses.Reset()
	}
	return context.Cause(ctx)
}

// relay signals each change of f, until ctx is done or the store was rebuilt. It closes f.
//
// A wrong DNS record can lead to another store, and only the keys distinguish that from a rebuilt
// one. So without a key, relay waits until the original cluster returns.
func (c *command) relay(ctx context.Context, f *client.Follower, changed chan<- struct{}) error {
	defer f.Close()
	for {
		switch _, err := f.Next(ctx); {
		case ctx.Err() != nil, errors.Is(err, client.ErrReplaced) && client.KeyFile(c.Target()) != "":
			return err
		case errors.Is(err, client.ErrDenied):
			c.cache.deny() // here too, because step may be waiting for the turn
		}
		sleep.Wake(changed)
	}
}

// step does the next thing that the rule demands. It reads the files itself: the followers of two
// directories may be at different revs, and may not know of an undo that has just freed the lock.
func (r *rollout) step(ctx context.Context, db *client.Client, changed <-chan struct{}) error {
	stored, err := r.read(ctx, db)
	if err != nil && !isUnusable(err) {
		return err
	}
	r.cache.allow()
	r.handleError(ctx, err)
	purpose := "changes of " + r.program.running.differences(stored)
	trouble := r.program.trouble
	if err != nil {
		purpose = "changes that it can't use"
		trouble = cli.Reason(err)
	}

	hasThem := err == nil && stored.equal(r.program.running)
	switch {
	case hasThem && r.program.isSettled:
		r.endTurn()
		r.offered = stored
		r.program.trouble = ""
		r.warned = ""
		return r.await(ctx, changed, nil)
	case hasThem && r.turn == nil: // the first start needs no turn
		return r.await(ctx, changed, nil)
	case r.turn == nil:
		r.turn, err = r.awaitTurn(ctx, db, purpose)
		return err
	}

	switch err := r.turn.confirm(ctx, db, trouble); {
	case errors.Is(err, session.ErrLost):
		r.endTurn()
		return nil
	case err != nil:
		return err
	}
	if stored.equal(r.offered) {
		stored = nil
	}
	return r.await(ctx, changed, stored)
}

// await waits for a reason to take another step. Meanwhile it offers next to the supervisor, unless
// that is nil.
func (r *rollout) await(ctx context.Context, changed <-chan struct{}, next variables) error {
	var changes chan<- variables
	if next != nil {
		changes = r.changes
	}
	select {
	case changes <- next:
		r.offered = next
		r.program.isSettled = false
		r.program.trouble = ""
	case r.program = <-r.reports:
	case <-changed:
	case <-r.turn.expired():
	case <-ctx.Done():
	}
	return ctx.Err()
}

// endTurn lets the next instance restart, if it is this one's turn.
func (r *rollout) endTurn() {
	if r.turn != nil {
		r.turn.end()
		r.turn = nil
	}
}

// handleError prints an error, unless it is the same as the last one. err may be nil. Outages are
// left to cli.Env.Monitor.
func (r *rollout) handleError(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil || cli.IsUnreachable(err) {
		return
	}
	if errors.Is(err, client.ErrDenied) {
		r.cache.deny()
	}
	if text := cli.Reason(err); text != r.warned {
		r.Warn(text + "; " + r.argv[0] + " keeps its variables")
		r.warned = text
	}
}
