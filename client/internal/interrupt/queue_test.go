package interrupt

import (
	"context"
	"errors"
	"time"

	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

func (w *world) queue(st session.Store) *queue.Queue {
	q, err := queue.Open(st, "mail")
	w.must(err)
	return q
}

// jobs returns the jobs in a state.
func (w *world) jobs(s queue.State) (list []queue.Message) {
	for m, err := range w.queue(w.store.Client()).Jobs(w.Context(), s) {
		w.must(err)
		list = append(list, m)
	}
	return list
}

// putting returns a function that puts n jobs.
func putting(n int, opts ...queue.Option) func(w *world) {
	return func(w *world) {
		for range n {
			_, err := w.queue(w.store.Client()).Put(w.Context(), nil, opts...)
			w.must(err)
		}
	}
}

func producerUses() []use[*world] {
	delayed := putting(1, queue.Delay(time.Hour))
	isReady := func(w *world) bool { return len(w.jobs(queue.Ready)) > 0 }
	return []use[*world]{
		{name: "queue:Put", isWritten: isReady, call: func(ctx context.Context, w *world) error {
			_, err := w.queue(w.faulty).Put(ctx, nil)
			return err
		}},
		{name: "queue:Kick", prepare: delayed, isWritten: isReady, call: func(ctx context.Context, w *world) error {
			_, err := w.queue(w.faulty).Kick(ctx, 1)
			return err
		}},
		{name: "queue:KickJob", prepare: delayed, isWritten: isReady, call: func(ctx context.Context, w *world) error {
			return w.queue(w.faulty).KickJob(ctx, w.jobs(queue.Delayed)[0].ID)
		}},
		{name: "queue:Delete", prepare: delayed, call: func(ctx context.Context, w *world) error {
			return w.queue(w.faulty).Delete(ctx, w.jobs(queue.Delayed)[0].ID)
		}, isWritten: func(w *world) bool { return len(w.jobs(queue.Delayed)) == 0 }},
		{name: "queue:Stats and Peek", prepare: delayed, call: func(ctx context.Context, w *world) error {
			q := w.queue(w.faulty)
			_, statsErr := q.Stats(ctx)
			m, err := q.Peek(ctx, queue.Delayed)
			if err == nil {
				_, err = q.StateOf(ctx, m.ID)
			}
			return errors.Join(statsErr, err)
		}},
	}
}

// working returns a call that works on one job for five seconds. Jobs have the given number of
// tries. It counts the jobs that it has begun in time.
func working(tries int) func(context.Context, *world) error {
	return func(ctx context.Context, w *world) error {
		within, stop := context.WithCancel(ctx)
		defer stop()
		err := w.queue(w.faulty).BuryAfter(tries, 0).Work(within, w.s, 0, func(running context.Context, job *queue.Job) error {
			if running.Err() == nil {
				w.count++
			}
			stop()
			_ = job.Touch(context.WithValue(running, swept{}, true))
			return sleep.For(running, 5*time.Second)
		})
		if ctx.Err() == nil && within.Err() != nil {
			return nil
		}
		return err
	}
}

func workerUses() []use[*world] {
	// No other worker has a keeper here, so each job comes back exactly as the first worker has left it.
	triedOnlyIfRun := func(w *world, _ error) {
		tries := 0
		for _, m := range w.jobs(queue.Ready) {
			tries += m.Tries
		}
		if tries > w.count && !w.faulty.fault.alone {
			w.Error("a job that no worker got counts as tried")
		}
		putting(1)(w)
	}
	buriedOnlyIfRun := func(w *world, _ error) {
		if buried := w.jobs(queue.Buried); len(buried) > w.count {
			w.Errorf("a job is buried without having run: %s", buried[0].Reason)
		}
		putting(1)(w)
	}
	// The other program keeps the queue, because it has had the first job.
	withKeeper := func(opts ...queue.Option) func(w *world) {
		return func(w *world) {
			putting(2, opts...)(w)
			job, err := w.queue(w.healthy).Reserve(w.Context(), w.other)
			w.must(err)
			w.must(job.Release(w.Context(), time.Hour))
		}
	}
	later := func(w *world) { time.AfterFunc(2*time.Second, func() { putting(1)(w) }) }
	// byHand reserves a job, and makes one attempt to end it.
	byHand := func(name string, end func(*queue.Job, context.Context) error, want queue.Stats) use[*world] {
		return use[*world]{name: "queue:" + name, quick: name == "Done", prepare: putting(1), call: func(ctx context.Context, w *world) error {
			job, err := w.queue(w.faulty).Reserve(ctx, w.s)
			if err != nil {
				return err
			}
			if ctx.Err() == nil { // otherwise the call must leave a failed try
				w.count++
			}
			return end(job, ctx)
		}, check: func(w *world, _ error) {
			got, err := w.queue(w.healthy).Stats(w.Context())
			w.must(err)
			if w.count > 0 && got != want || w.count == 0 && got != (queue.Stats{Ready: 1}) {
				w.Errorf("after %s, the queue has %+v", name, got)
			}
			putting(1)(w)
		}}
	}
	return []use[*world]{
		{name: "queue:Work", prepare: putting(2), call: working(0), check: triedOnlyIfRun, waits: true},
		{name: "queue:Work on many", prepare: putting(40), call: working(0), check: triedOnlyIfRun, waits: true},
		{name: "queue:Work idle", prepare: later, call: working(0), check: triedOnlyIfRun, waits: true},
		{name: "queue:Work one try", quick: true, prepare: withKeeper(), call: working(1), check: buriedOnlyIfRun, waits: true},
		{name: "queue:Work one short try", prepare: withKeeper(queue.TTR(6 * time.Second)), call: working(1), check: buriedOnlyIfRun, waits: true},
		byHand("Done", (*queue.Job).Done, queue.Stats{}),
		byHand("Return", (*queue.Job).Return, queue.Stats{Ready: 1}),
		byHand("Bury", (*queue.Job).Bury, queue.Stats{Buried: 1}),
		byHand("Release", func(j *queue.Job, ctx context.Context) error { return j.Release(ctx, time.Hour) }, queue.Stats{Delayed: 1}),
		byHand("Fail", func(j *queue.Job, ctx context.Context) error { return j.Fail(ctx, time.Hour, "no paper") }, queue.Stats{Delayed: 1}),
	}
}
