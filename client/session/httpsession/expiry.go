package httpsession

import (
	"context"
	"path"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/timing"
)

// An entryReaper waits until a session is gone, and then deletes its queue entries.
type entryReaper struct {
	st liveness.Store
	id string
}

func (r entryReaper) run(ctx context.Context) {
	if liveness.AwaitOwner(ctx, r.st, r.id, func(bool) {}) != nil {
		return
	}
	_ = recipe.Retry(ctx, func() error { return lockqueue.RemoveEntries(ctx, r.st, r.id) }) // the sweep tries again
}

// watchSessions runs entryReapers for the front of a queue with the given number of
// holders.
func (c *call) watchSessions(list []lockqueue.Entry, holders int) {
	for _, e := range list[:min(len(list), holders+watchedWaiters)] {
		if e.Session != "" { // otherwise the entry was made by hand, and never expires
			c.s.entryReapers.keepRunning(e.Session, taskLinger, func() entryReaper { return entryReaper{c.st, e.Session} })
		}
	}
}

// A heartbeatTimeout waits for this node to get the next heartbeat of a session. Each heartbeat
// prolongs its task. If the task ends, the heartbeat is late, and the heartbeatTimeout checks the
// session and reaps its entries. It reads nothing until then. So the locks of a dead program are
// usually free before the next program asks for them.
type heartbeatTimeout struct {
	entryReaper
	service context.Context
}

func (h heartbeatTimeout) run(task context.Context) {
	<-task.Done()
	if _, err := h.st.Get(h.service, liveness.PathOf(h.id)); err != nil {
		return // usually the program has closed its session
	}
	if dead, _ := liveness.Challenge(h.service, h.st, h.id); dead {
		h.entryReaper.run(h.service)
	}
}

// expectHeartbeat ends the caller's session if it expires from now on.
func (c *call) expectHeartbeat(f *sessionFile) {
	c.s.heartbeatTimeouts.keepRunning(c.Session, timing.Of(f.TTL()).Gap, func() heartbeatTimeout { return heartbeatTimeout{entryReaper{c.st, c.Session}, c.s.ctx} })
}

// instanceReaper deletes the instances of a service whose sessions have expired, as the
// members and watchers of package registry do.
type instanceReaper struct {
	*owned.Reaper
	dir string
}

func (r *instanceReaper) run(ctx context.Context) { r.Run(ctx, r.dir, nil) }

// reapService runs an instanceReaper for the service in dir for at least d. It returns nil
// if the node has too many.
func (c *call) reapService(dir string, d time.Duration) *instanceReaper {
	return c.s.instanceReapers.keepRunning(dir, d, func() *instanceReaper {
		noSession := func() string { return "" }
		return &instanceReaper{owned.NewReaper(c.st, noSession, new(owned.RemovalLimiter).Wait), dir}
	})
}

// reapServicesOf runs reapers for the services that a session has joined, until after the
// session would expire without another heartbeat.
func (c *call) reapServicesOf(f *sessionFile) {
	var wg sync.WaitGroup // reads in a row could make a heartbeat time out
	for _, instance := range f.Instances {
		wg.Go(func() {
			if !c.mayReapFor(instance) {
				return
			}
			if r := c.reapService(path.Dir(instance), 2*f.TTL()+taskLinger); r != nil {
				r.ActFor(c.Session, f.TTL())
			}
		})
	}
	wg.Wait()
}

// mayReapFor reports whether an instance is the caller's. Only the first heartbeat at this node
// has to read it.
func (c *call) mayReapFor(instance string) bool {
	if r := c.s.instanceReapers.get(path.Dir(instance)); r != nil && r.ActsFor(c.Session) {
		return true
	}
	own, _ := c.ownsInstance(instance) // the next heartbeat tries again
	return own
}

// taskRunner is the work of a task. run returns when it is complete or ctx is done.
type taskRunner interface{ run(ctx context.Context) }

// taskSet runs work that outlives the requests that need it, at most one task for
// each key.
type taskSet[R taskRunner] struct {
	ctx context.Context // stops all tasks
	wg  *sync.WaitGroup // counts their goroutines

	mu      sync.Mutex // guards running and the tasks in it
	running map[string]*task[R]
}

type task[R taskRunner] struct {
	runner   R
	deadline time.Time
	timer    *time.Timer // cancels the task at the deadline
}

// get returns the runner of the task with the given key, or the zero R.
func (ts *taskSet[R]) get(key string) (r R) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t := ts.running[key]; t != nil {
		return t.runner
	}
	return r
}

// keepRunning makes the task with the given key run for at least d from now, and returns
// its runner. If there is no such task, it starts one with the result of create.
// It returns the zero R if maxTasks are running. The caller must be counted in wg.
func (ts *taskSet[R]) keepRunning(key string, d time.Duration, create func() R) (r R) {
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
		if ts.running[key] == t { // keepRunning replaces a task that is about to return
			delete(ts.running, key)
		}
	})
	return t.runner
}
