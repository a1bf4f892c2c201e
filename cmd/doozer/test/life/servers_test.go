package life

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
)

// jobTime is the time that a cron job or a job in the queue takes.
const jobTime = 3 * time.Second

// server is a program with a session.
type server struct {
	db      *client.Client
	session *session.Session
}

// startServers starts two servers. The first holds a lock and leads, and both do jobs.
//
// No event exceeds the bounds of docs/reference/operation.md. So no session may be lost, and the
// exceptions that let a job run twice never apply.
func (w *world) startServers() {
	first, err := w.newServer(0)
	w.must(err)
	w.t.Cleanup(func() { first.session.Close() })
	w.holdForEver(first.session)
	w.startCron(first, "report", "*/10 * * * *")
	w.startCron(first, "nightly", "30 2 * * *")
	w.startQueue(first)
	w.programs.Go(func() {
		for _, err := range registry.Watch(w.ctx, w.apps[1], serviceName) {
			w.ok("follow the service", err)
		}
	})
}

// newServer opens a session with the client apps[i].
func (w *world) newServer(i int) (server, error) {
	s, err := session.Open(w.ctx, w.apps[i], session.WithLogger(w.logger(fmt.Sprint("server ", i+1))))
	return server{w.apps[i], s}, err
}

// onBothServers runs a program on the first server for ever, and on the second in each shift.
func (w *world) onBothServers(first server, what string, run func(context.Context, server) error) {
	w.programs.Go(func() { w.failf("%s has ended: %v", what, run(w.ctx, first)) })
	w.inShifts(func(s *shift) {
		s.keep(what, func() error { return run(s.ctx, s.second) })
	})
}

// holdForEver gives a lock and a leadership to first, and lets the second server wait for both.
func (w *world) holdForEver(first *session.Session) {
	held, err := lock.Acquire(w.ctx, first, "forever")
	w.must(err)
	context.AfterFunc(held.Context(), func() { w.failf("the lock is lost: %v", context.Cause(held.Context())) })
	led, err := election.Campaign(w.ctx, first, "scheduler", "first")
	w.must(err)
	context.AfterFunc(led.Context(), func() { w.failf("the leadership is lost: %v", context.Cause(led.Context())) })

	w.inShifts(func(s *shift) {
		s.keep("the wait for the lock", func() error {
			_, err := lock.Acquire(s.ctx, s.second.session, "forever")
			return err
		})
		s.keep("the wait for the leadership", func() error {
			_, err := election.Campaign(s.ctx, s.second.session, "scheduler", "second")
			return err
		})
	})
}

// startCron starts a job on both servers, and checks that it runs once for each of its times.
func (w *world) startCron(first server, name, when string) {
	schedule, err := once.Cron(when, time.UTC)
	w.must(err)
	var mu sync.Mutex
	due := schedule.Next(time.Now())

	job := once.Job{Schedule: schedule, Log: func(text string) { w.logger(name).Warn(text) }}
	job.Run = func(ctx context.Context, a *once.Attempt) error {
		mu.Lock()
		if !a.Due.Equal(due) {
			w.failf("the job %s runs for %v, want %v", name, a.Due, due)
		}
		due = schedule.Next(a.Due)
		mu.Unlock()

		w.doJob()
		path := "/app/jobs/" + name
		rev, err := a.Set(ctx, path, []byte(a.Due.String()))
		if w.ok("the job "+name, err) {
			w.book.acknowledged(path, a.Due.String(), rev)
			w.record.update(func(r *record) { r.CronRuns++ })
		}
		return err
	}
	w.onBothServers(first, "the job "+name, func(ctx context.Context, s server) error {
		return once.Run(ctx, s.session, name, job)
	})
	w.programs.Go(func() {
		w.every(time.Minute, func() {
			mu.Lock()
			defer mu.Unlock()
			if time.Since(due) > time.Minute {
				w.failf("the job %s has not run for %v", name, due)
			}
		})
	})
}

// startQueue puts a job every few minutes, and checks that one of the servers does it once.
func (w *world) startQueue(first server) {
	const name = "mail"
	done := make(chan string, 1)
	work := func(_ context.Context, job *queue.Job) error {
		w.doJob()
		select {
		case done <- string(job.Body):
			return nil
		case <-w.ctx.Done():
			return errors.New("the run has ended")
		}
	}
	w.onBothServers(first, "a worker", func(ctx context.Context, s server) error {
		q, err := queue.Open(s.db, name)
		if err != nil {
			return err
		}
		return q.Work(ctx, s.session, time.Minute, work)
	})

	q, err := queue.Open(w.apps[1], name)
	w.must(err)
	w.programs.Go(func() {
		w.every(w.hour()/20, func() {
			body := fmt.Sprint("mail of ", time.Now().UnixNano())
			if _, err := q.Put(w.ctx, []byte(body)); !w.ok("put a job", err) {
				return
			}
			select {
			case got := <-done:
				if got != body {
					w.failf("a worker has done %q again", got)
				}
				w.record.update(func(r *record) { r.Jobs++ })
			case <-time.After(time.Minute):
				w.failf("no worker has done %q", body)
			case <-w.ctx.Done():
			}
		})
	})
}
