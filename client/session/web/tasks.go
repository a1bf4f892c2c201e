package web

import (
	"context"
	"sync"
	"time"
)

// runner is the work of a task. run returns when it is complete or ctx is done.
type runner interface{ run(ctx context.Context) }

// tasks runs work that outlives the requests that need it, at most one task for
// each key.
type tasks[R runner] struct {
	ctx context.Context // stops all tasks
	wg  *sync.WaitGroup // counts their goroutines

	mu      sync.Mutex // guards running and the tasks in it
	running map[string]*task[R]
}

type task[R runner] struct {
	runner   R
	deadline time.Time
	timer    *time.Timer // cancels the task at the deadline
}

// keep makes the task with the given key run for at least d from now, and returns
// its runner. If there is no such task, keep starts one with the result of create.
// It returns the zero R if maxTasks are running. The caller must be counted in wg.
func (ts *tasks[R]) keep(key string, d time.Duration, create func() R) (r R) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	deadline := time.Now().Add(d)
	if t := ts.running[key]; t != nil && t.timer.Stop() {
		if deadline.After(t.deadline) {
			t.deadline = deadline
		}
		t.timer.Reset(time.Until(t.deadline))
		return t.runner
	}
	if len(ts.running) >= maxTasks {
		return r
	}
	ctx, cancel := context.WithCancel(ts.ctx)
	t := &task[R]{create(), deadline, time.AfterFunc(d, cancel)}
	if ts.running == nil {
		ts.running = make(map[string]*task[R])
	}
	ts.running[key] = t
	ts.wg.Go(func() {
		defer cancel()
		t.runner.run(ctx)
		ts.mu.Lock()
		defer ts.mu.Unlock()
		t.timer.Stop()
		if ts.running[key] == t { // keep replaces a task that is about to return
			delete(ts.running, key)
		}
	})
	return t.runner
}
