package queue

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// sessionWatchDelay is the time after which the keeper starts to watch the session
// of a job's worker. Most jobs are done sooner.
const sessionWatchDelay = time.Second

// runKeeper makes jobs ready again: delayed jobs when their delay has passed, and
// reserved jobs when their worker has died or is too slow. A lock ensures that only
// one session does this for a queue, but several would do no harm. runKeeper
// offers refusals of the store to denied, and returns when ctx is done.
func (q *Queue) runKeeper(ctx context.Context, s *session.Session, denied chan<- error) {
	for ctx.Err() == nil {
		lk, full, err := q.lockKeeper(ctx, s, lock.Acquire)
		if full {
			lk, err = q.keepWithoutLock(ctx, s)
		}
		if err == nil {
			q.followAll(ctx, lk.Context())
			lk.Release(ctx) // if ctx is done, the session releases the lock
		}
		if errors.Is(err, client.ErrDenied) {
			select {
			case denied <- err:
			default: // no worker waits; the next attempt reports it
			}
		}
		recipe.Pause(ctx)
	}
}

// lockKeeper acquires the keeper's lock. full reports whether the store has no room for
// it.
func (q *Queue) lockKeeper(ctx context.Context, s *session.Session,
	acquire func(context.Context, *session.Session, string, ...lock.Option) (*lock.Lock, error)) (lk *lock.Lock, full bool, err error) {
	within, stop := untilFull(ctx, s)
	defer stop()
	lk, err = acquire(within, s, q.lockName()+"/keeper", lock.Why("looks after reserved and delayed jobs"))
	return lk, isFull(within, err), err
}

// keepWithoutLock does the keeper's work until the store has room for the lock. It
// returns the result of the first attempt to acquire the lock that ends otherwise.
func (q *Queue) keepWithoutLock(ctx context.Context, s *session.Session) (*lock.Lock, error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() {
		defer cancel()
		q.followAll(ctx, ctx)
	})
	for sleep.For(ctx, fullPause) == nil {
		if lk, full, err := q.lockKeeper(ctx, s, lock.Try); !full {
			return lk, err
		}
	}
	return nil, ctx.Err()
}

// followAll handles reserved and delayed jobs until ctx or held is done, or the store
// rejects a watch.
func (q *Queue) followAll(ctx, held context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(held, cancel)()
	var wg sync.WaitGroup
	for _, s := range []State{Reserved, Delayed} {
		wg.Go(func() {
			defer cancel()
			q.follow(ctx, s)
		})
	}
	wg.Wait()
}

// follow runs a goroutine for each job in a state. It returns when ctx is done or
// the store rejects the watch.
func (q *Queue) follow(ctx context.Context, s State) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	jobs := make(map[string]context.CancelFunc) // by path
	for ev, err := range q.st.Watch(ctx, q.dir(s)+"/*", client.Snapshot()) {
		if err != nil {
			return
		}
		if cancel := jobs[ev.Path]; cancel != nil {
			cancel()
			delete(jobs, ev.Path)
		}
		if !ev.Del {
			ctx, cancel := context.WithCancel(ctx)
			jobs[ev.Path] = cancel
			wg.Go(func() { q.makeReady(ctx, parse(ev.File)) })
		}
	}
}

// makeReady makes a job ready when it is due. If the worker of a reserved job
// fails, the job may have to wait or be buried instead. makeReady does nothing if
// ctx is cancelled first because the job has changed.
func (q *Queue) makeReady(ctx context.Context, m Message) {
	to := Ready
	if m.delay > 0 {
		_ = sleep.For(ctx, time.Until(m.Since.Add(m.delay))) // ctx is checked below
		m.delay = 0
	} else {
		m, to = m.failed(q.awaitFailure(ctx, &m))
	}
	if ctx.Err() == nil {
		_ = recipe.Retry(ctx, func() error { return q.move(ctx, &m, to) })
	}
}

// awaitFailure waits until the worker of a reserved job has died or is too slow,
// and returns the reason. It returns early if ctx is done.
func (q *Queue) awaitFailure(ctx context.Context, m *Message) (reason string) {
	// The worker stops first if both clocks run at the same speed within 5 %.
	late, cancel := context.WithTimeout(ctx, m.TTR+m.TTR/20)
	defer cancel()
	if id := owned.SessionOf(m.Path); id != "" && sleep.For(late, sessionWatchDelay) == nil && session.AwaitDeath(late, q.st, id) == nil {
		return "its worker died"
	}
	<-late.Done()
	return fmt.Sprintf("its worker did not finish it within %v", m.TTR)
}
