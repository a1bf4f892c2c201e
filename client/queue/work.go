package queue

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
)

// Work reserves jobs, one at a time, and calls fn for each. If fn returns nil, Work
// calls Job.Done, and otherwise Job.Fail with the given pause and fn's error. fn can
// also end the job itself, for example with Job.Bury. Use BuryAfter to limit the
// tries. To process several jobs at the same time, call Work several times.
//
// fn's context is the job's context. When ctx is done, for example after SIGTERM, fn
// can therefore finish its job. Work then returns ctx's error. It also returns if
// the session is closed or the store rejects a request. While the store is
// unreachable, Work retries.
//
// Work does not extend the job's time to run. If fn can take longer, it must call
// Job.Touch.
func (q *Queue) Work(ctx context.Context, s *session.Session, pause time.Duration,
	fn func(ctx context.Context, job *Job) error) error {
	for {
		job, err := q.Reserve(ctx, s)
		if err != nil {
			return err
		}
		end := job.Return // ctx was done before the job started
		if ctx.Err() == nil {
			end = job.Done
			if err := fn(job.Context(), job); err != nil {
				end = func(ctx context.Context) error { return job.Fail(ctx, pause, err.Error()) }
			}
		}
		if err := job.settle(context.WithoutCancel(ctx), end); err != nil {
			return q.wrap(err)
		}
	}
}

// settle calls end until it succeeds or the job's context is done. If the job is still reserved then,
// the session or the keeper ends the reservation.
func (j *Job) settle(ctx context.Context, end ending) error {
	if j.ctx.Err() != nil {
		return nil
	}
	err := recipe.Retry(j.ctx, func() error { return end(ctx) })
	if j.ctx.Err() != nil { // it is also cancelled if end finds that the job is lost
		return nil
	}
	return err
}
