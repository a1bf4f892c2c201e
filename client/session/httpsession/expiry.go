package httpsession

import (
	"context"
	"path"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/line"
	"github.com/doozer-store/doozer/internal/timing"
)

// monitor waits until a session is gone, and then deletes its queue entries.
type monitor struct {
	st session.Store
	id string
}

func (m monitor) run(ctx context.Context) {
	if session.AwaitOwner(ctx, m.st, m.id, func(bool) {}) != nil {
		return
	}
	_ = recipe.Retry(ctx, func() error { return line.RemoveEntries(ctx, m.st, m.id) }) // the sweep tries again
}

// watchSessions runs monitors for the front of a queue with the given number of
// holders.
func (c *call) watchSessions(list []line.Entry, holders int) {
	for _, e := range list[:min(len(list), holders+watchedWaiters)] {
		if e.Session != "" { // otherwise the entry was made by hand, and never expires
			c.s.monitors.keep(e.Session, linger, func() monitor { return monitor{c.st, e.Session} })
		}
	}
}

// silence is a monitor that starts when its task ends, which happens if this node
// gets no further heartbeat of the session. It reads nothing until then. So the locks
// of a dead program are usually free before the next program asks for them.
type silence struct {
	monitor
	service context.Context
}

func (s silence) run(task context.Context) {
	<-task.Done()
	if _, err := s.st.Get(s.service, session.PathOf(s.id)); err != nil {
		return // usually the program has closed its session
	}
	if dead, _ := session.Challenge(s.service, s.st, s.id); dead {
		s.monitor.run(s.service)
	}
}

// expectHeartbeat ends the caller's session if it expires from now on.
func (c *call) expectHeartbeat(f *sessionFile) {
	c.s.silences.keep(c.Session, timing.Of(f.TTL()).Gap, func() silence { return silence{monitor{c.st, c.Session}, c.s.ctx} })
}

// guard deletes the instances of a service whose sessions have expired, as the
// members and watchers of package registry do.
type guard struct {
	*owned.Guard
	dir string
}

func (g *guard) run(ctx context.Context) { g.Run(ctx, g.dir, nil) }

// guardService runs a guard for the service in dir for at least d. It returns nil
// if the node has too many.
func (c *call) guardService(dir string, d time.Duration) *guard {
	return c.s.guards.keep(dir, d, func() *guard {
		noSession := func() string { return "" }
		return &guard{owned.NewGuard(c.st, noSession, new(owned.Brake).Wait), dir}
	})
}

// guardServicesOf guards the services that a session has joined, until after the
// session would expire without another heartbeat.
func (c *call) guardServicesOf(f *sessionFile) {
	var wg sync.WaitGroup // reads in a row could make a heartbeat time out
	for _, instance := range f.Instances {
		wg.Go(func() {
			if !c.mayGuard(instance) {
				return
			}
			if g := c.guardService(path.Dir(instance), 2*f.TTL()+linger); g != nil {
				g.Represent(c.Session, f.TTL())
			}
		})
	}
	wg.Wait()
}

// mayGuard reports whether an instance is the caller's. Only the first heartbeat at this node
// has to read it.
func (c *call) mayGuard(instance string) bool {
	if g := c.s.guards.get(path.Dir(instance)); g != nil && g.Represents(c.Session) {
		return true
	}
	own, _ := c.ownsInstance(instance) // the next heartbeat tries again
	return own
}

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

// get returns the runner of the task with the given key, or the zero R.
func (ts *tasks[R]) get(key string) (r R) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t := ts.running[key]; t != nil {
		return t.runner
	}
	return r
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
