package web

import (
	"context"
	"math/rand/v2"
	"path"
	"time"

	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/line"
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
	for line.Transient(line.RemoveEntries(ctx, m.st, m.id)) && line.Pause(ctx) == nil {
	}
}

// watchSessions runs a monitor for the session of each entry.
func (c *call) watchSessions(list []line.Entry) {
	for _, e := range list {
		if e.Session != "" { // otherwise the entry was made by hand, and never expires
			c.s.monitors.keep(e.Session, linger, func() monitor { return monitor{c.st, e.Session} })
		}
	}
}

// guard deletes the instances of a service whose sessions have expired, as the
// members and watchers of package registry do.
type guard struct {
	*owned.Guard
	st  session.Store
	dir string
}

func (g *guard) run(ctx context.Context) {
	defer g.Close()
	for files, err := range owned.Follow(ctx, g.st, g.dir+"/*") {
		if err != nil {
			return
		}
		g.Update(files)
	}
}

// guardService runs a guard for the service in dir for at least d. It returns nil
// if the node has too many.
func (c *call) guardService(dir string, d time.Duration) *guard {
	return c.s.guards.keep(dir, d, func() *guard {
		noSession := func() string { return "" }
		return &guard{owned.NewGuard(c.st, noSession, new(owned.Brake).Wait), c.st, dir}
	})
}

// guardServicesOf guards the services that a session has joined, until after the
// session would expire without another heartbeat.
func (c *call) guardServicesOf(f *sessionFile) {
	for _, instance := range f.Instances {
		if g := c.guardService(path.Dir(instance), 2*f.TTL()+linger); g != nil {
			g.Represent(c.Session, f.TTL())
		}
	}
}

// sweep periodically deletes the files of programs that died while no other program
// waited for them. It ignores errors, because the next sweep tries again.
func sweep(ctx context.Context, st session.Store) {
	for owned.Pause(ctx, sweepInterval/2+rand.N(sweepInterval)) == nil {
		_, _ = session.Sweep(ctx, st)
		_ = line.Clean(ctx, st)
		_ = owned.DeleteOrphans(ctx, st)
	}
}
