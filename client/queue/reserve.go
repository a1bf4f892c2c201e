package queue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// randomPickThreshold is the minimum number of ready jobs at which workers reserve a job
// without queuing.
const randomPickThreshold = 32

// fullPause is the time after which a worker in a full store tries again to queue for
// a lock.
const fullPause = 10 * time.Second

// lockName returns the name of the lock that waiting workers queue for.
func (q *Queue) lockName() string { return livestate.QueueLocks + q.name }

// Reserve waits for a job and reserves it until the caller calls Done, Release or
// Bury, or loses the job. The job belongs to the session s. ctx applies only to the
// wait. If the caller lacks one of a worker's access rights, the error wraps
// client.ErrDenied.
func (q *Queue) Reserve(ctx context.Context, s *session.Session) (*Job, error) {
	// Without a keeper, delayed and failed jobs would never become ready.
	denied, release := q.useKeeper(s)
	defer release()
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() {
		select {
		case err := <-denied:
			cancel(err)
		case <-ctx.Done():
		}
	})
	for {
		var job *Job
		err := recipe.Retry(ctx, func() (err error) {
			if job, err = q.next(ctx, s); err != nil {
				return err
			}
			return job.handOver(ctx)
		})
		switch {
		case err == nil:
			return job, nil
		case errors.Is(context.Cause(ctx), client.ErrDenied):
			return nil, q.wrap(context.Cause(ctx))
		case ctx.Err() != nil:
			return nil, q.wrap(ctx.Err())
		case !errors.Is(err, session.ErrLost) && !errors.Is(err, client.ErrNotExist):
			return nil, q.wrap(err)
		}
	}
}

// next makes one attempt to reserve a job.
func (q *Queue) next(ctx context.Context, s *session.Session) (*Job, error) {
	within, stop := untilFull(ctx, s)
	defer stop()
	job, err := q.reserveRandom(within, s)
	if job == nil && err == nil {
		job, err = q.reserveInTurn(within, s)
	}
	if isFull(within, err) {
		return q.reserveInFullStore(ctx, s)
	}
	return job, err
}

// untilFull returns a context that is also cancelled when the store has no room for the
// file of s.
func untilFull(ctx context.Context, s *session.Session) (_ context.Context, stop func()) {
	within, cancel := context.WithCancelCause(ctx)
	full := (*liveness.Session)(s).Full()
	detach := context.AfterFunc(full, func() { cancel(context.Cause(full)) })
	return within, func() { detach(); cancel(nil) }
}

// isFull reports whether a call with a context of untilFull has failed for lack of room.
func isFull(within context.Context, err error) bool {
	return errors.Is(err, client.ErrTooLarge) || errors.Is(err, context.Canceled) && errors.Is(context.Cause(within), client.ErrTooLarge)
}

// reserveInFullStore waits until a job is ready, and reserves it. It creates no file, so workers
// can empty a store that is full.
func (q *Queue) reserveInFullStore(ctx context.Context, s *session.Session) (*Job, error) {
	// Check the session again from time to time, because it may be closed.
	waiting, cancel := context.WithTimeout(ctx, fullPause)
	defer cancel()
	m, waitErr := q.waitReady(waiting)
	within, stop := untilFull(ctx, s)
	defer stop()
	gen, err := (*liveness.Session)(s).Generation(within)
	if err != nil && !isFull(within, err) {
		return nil, err
	}
	if waitErr != nil {
		return nil, waitErr
	}
	return q.reserveUnqueued(ctx, owner{(*liveness.Session)(s), gen}, m)
}

// reserveUnqueued reserves a job for a worker that has not queued.
func (q *Queue) reserveUnqueued(ctx context.Context, by owner, m Message) (*Job, error) {
	id := "none"
	var alive []client.Cond
	if by.gen != nil {
		id = by.gen.ID()
		alive = []client.Cond{client.Exists(by.gen.Path())}
	}
	return q.reserve(ctx, by, m, id+"-"+randomSuffix(), func(ctx context.Context, ops ...client.Op) error {
		_, err := q.st.Txn(ctx, client.Txn{If: alive, Do: ops})
		return err
	})
}

// reserveRandom reserves a random one of the first randomPickThreshold ready jobs, so that workers
// need not wait for each other. If fewer jobs are ready, it returns no job.
func (q *Queue) reserveRandom(ctx context.Context, s *session.Session) (*Job, error) {
	jobs, err := recipe.List(ctx, q.st, q.dir(Ready)+"/*", client.Limit(randomPickThreshold), client.NoValues())
	if err != nil || len(jobs) < randomPickThreshold {
		return nil, err
	}
	f, err := q.st.Get(ctx, jobs[rand.IntN(randomPickThreshold)].Path)
	if err != nil {
		return nil, err
	}
	gen, err := (*liveness.Session)(s).Generation(ctx)
	if err != nil {
		return nil, err
	}
	return q.reserveUnqueued(ctx, owner{(*liveness.Session)(s), gen}, parse(f))
}

// reserveInTurn waits until this worker is the first in the queue of workers and a job
// is ready. Then it reserves the job.
func (q *Queue) reserveInTurn(ctx context.Context, s *session.Session) (*Job, error) {
	grant, err := lockqueue.Enter(ctx, s, lockqueue.Spec{Name: q.lockName(), Mode: "queue", Why: "waits for a job"})
	if err != nil {
		return nil, err
	}
	defer grant.Release(context.WithoutCancel(ctx)) // does nothing if a job was reserved
	within, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(grant.Context(), func() { cancel(context.Cause(grant.Context())) })()
	m, err := q.waitReady(within)
	if err != nil {
		return nil, errors.Join(err, context.Cause(within))
	}
	gen, err := (*liveness.Session)(s).Generation(within)
	if err != nil {
		return nil, err
	}
	if owned.SessionOf(grant.Path()) != gen.ID() {
		return nil, session.ErrLost
	}
	// The store rejects the reservation if this worker is no longer in the queue.
	return q.reserve(within, owner{(*liveness.Session)(s), gen}, m, path.Base(grant.Path()), grant.Release)
}

// reserve changes the state of a ready job to reserved. name has the form
// <session>-<n> and is unique for each reservation. commit executes the operations
// in a transaction.
func (q *Queue) reserve(ctx context.Context, by owner, m Message, name string,
	commit func(ctx context.Context, ops ...client.Op) error) (*Job, error) {
	span := context.Background()
	if by.gen != nil {
		var err error
		if span, err = by.gen.Span(ctx); err != nil {
			return nil, err
		}
	}
	ready := m.Path
	m.Tries++
	m.Path = q.path(Reserved, name+"-"+m.ID)
	m.delay = 0
	m.limits = q.limits
	j := &Job{Message: m, q: q, owner: by, span: span}
	j.ending = j.moving(m.failed(noContact))
	j.ttrDeadline.Store(int64(by.s.Now() + m.TTR))
	j.ctx, j.cancel = context.WithCancelCause(context.Background())
	j.ttrTimer = time.AfterFunc(j.TTR, func() { j.cancel(fmt.Errorf("%w: its time to run is over", session.ErrLost)) })
	context.AfterFunc(j.ctx, func() { j.ttrTimer.Stop() }) // it would keep the body
	if m.isLastTry() {
		m.limits.tries = 0 // until handOver
	}
	// The commit continues after ctx is done. Otherwise the job could be reserved
	// without the caller's knowledge.
	err := commit(context.WithoutCancel(ctx), client.DelOp(ready), m.write(j.Path))
	if errors.Is(err, client.ErrUnknownOutcome) {
		j.returnLater()
	}
	if err != nil {
		j.cancel(err)
		return nil, err
	}
	return j, nil
}

// handOver prepares a reserved job for the caller of Reserve. If the job is already lost, handOver
// gives it back, and returns session.ErrLost.
//
// If a worker falls silent, the keeper doesn't know whether the reply to the reservation has reached
// it. So the file of a last try lacks the limit of tries at first, and the keeper would not bury the
// job. Only a worker that knows of its job adds the limit, with a second write.
func (j *Job) handOver(ctx context.Context) error {
	if j.isLastTry() && ctx.Err() == nil { // a caller that has given up may not run the job
		j.writeLimit(ctx)
	}
	if j.span.Err() != nil || j.ctx.Err() != nil {
		j.returnLater()
		return session.ErrLost
	}
	detach := context.AfterFunc(j.span, func() {
		j.cancel(context.Cause(j.span))
		j.endLater(j.owner.s.TTL()) // the worker has as much time to stop as the holder of a lock
	})
	context.AfterFunc(j.ctx, func() { detach() }) // the span would keep the body
	return nil
}

// writeLimit adds the limit of tries to the job's file. The job must run even without a reply, so
// the write continues in the background after a quarter of the remaining time.
func (j *Job) writeLimit(ctx context.Context) {
	waiting, stop := context.WithTimeout(ctx, (j.Deadline()-j.owner.s.Now())/4)
	defer stop()
	op := j.write(j.Path)
	ttr := j.TTR
	j.owner.s.Go(func(ctx context.Context) {
		defer stop()
		_ = j.touch(ctx, op, ttr) // without the limit, a job that kills this worker gets one more try
	})
	<-waiting.Done()
}

// waitReady waits until a job is ready.
func (q *Queue) waitReady(ctx context.Context) (Message, error) {
	for from := int64(0); ; {
		m, err := q.first(ctx, Ready)
		if !errors.Is(err, ErrEmpty) {
			return m, err
		}
		if from == 0 { // read again to find jobs that were put before the watch starts
			rev, err := q.st.Rev(ctx)
			if err != nil {
				return Message{}, err
			}
			from = rev + 1
			continue
		}
		ev, err := q.st.Wait(ctx, q.dir(Ready)+"/*", from)
		if err != nil {
			return Message{}, err
		}
		from = ev.Rev + 1
	}
}
