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

// server is a program that runs as long as the company.
type server struct {
	db      *client.Client
	session *session.Session
}

// startServers starts two servers. The first holds a lock and leads, and both do jobs.
//
// No event exceeds the bounds of docs/guarantees.md. So no session may be lost, and the
// exceptions that let a job run twice never apply.
func (w *world) startServers() {
	var servers []server
	for i, db := range w.apps {
		s, err := session.Open(w.ctx, db, session.WithLogger(w.logger(fmt.Sprint("server ", i+1))))
		w.must(err)
		w.t.Cleanup(func() { s.Close() })
		servers = append(servers, server{db, s})
	}
	w.holdForEver(servers[0].session, servers[1].session)
	w.startCron(servers, "report", "*/10 * * * *")
	w.startCron(servers, "nightly", "30 2 * * *")
	w.startQueue(servers)
	w.programs.Go(func() {
		for _, err := range registry.Watch(w.ctx, servers[1].db, serviceName) {
			w.ok("follow the service", err)
		}
	})
}

// holdForEver gives a lock and a leadership to first, and lets second wait for both.
func (w *world) holdForEver(first, second *session.Session) {
	held, err := lock.Acquire(w.ctx, first, "forever")
	w.must(err)
	context.AfterFunc(held.Context(), func() { w.failf("the lock is lost: %v", context.Cause(held.Context())) })
	led, err := election.Campaign(w.ctx, first, "scheduler", "first")
	w.must(err)
	context.AfterFunc(led.Context(), func() { w.failf("the leadership is lost: %v", context.Cause(led.Context())) })

	w.programs.Go(func() {
		_, err := lock.Acquire(w.ctx, second, "forever")
		w.failf("the wait for the lock has ended: %v", err)
	})
	w.programs.Go(func() {
		_, err := election.Campaign(w.ctx, second, "scheduler", "second")
		w.failf("the wait for the leadership has ended: %v", err)
	})
}

// startCron starts a job on all servers, and checks that it runs once for each of its times.
func (w *world) startCron(servers []server, name, when string) {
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

		w.sleep(jobTime)
		path := "/app/jobs/" + name
		rev, err := a.Set(ctx, path, []byte(a.Due.String()))
		if w.ok("the job "+name, err) {
			w.book.acknowledged(path, a.Due.String(), rev)
			w.record.update(func(r *record) { r.CronRuns++ })
		}
		return err
	}
	for _, s := range servers {
		w.programs.Go(func() {
			err := once.Run(w.ctx, s.session, name, job)
			w.failf("the job %s has ended: %v", name, err)
		})
	}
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
func (w *world) startQueue(servers []server) {
	done := make(chan string, 1)
	var q *queue.Queue
	for _, s := range servers {
		own, err := queue.Open(s.db, "mail")
		w.must(err)
		q = own
		w.programs.Go(func() {
			err := own.Work(w.ctx, s.session, time.Minute, func(_ context.Context, job *queue.Job) error {
				w.sleep(jobTime)
				select {
				case done <- string(job.Body):
					return nil
				case <-w.ctx.Done():
					return errors.New("the run has ended")
				}
			})
			w.failf("a worker has ended: %v", err)
		})
	}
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
