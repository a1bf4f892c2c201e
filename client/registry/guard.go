package registry

import (
	"context"
	"sync"

	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/session"
)

// reaperSet runs one owned.Reaper for each service in which a session has members.
type reaperSet struct {
	mu        sync.Mutex // guards byService, and the counts in it
	byService map[string]*reaper
}

type reaper struct {
	members int
	stop    context.CancelFunc
	running sync.WaitGroup
}

// startReaper removes the dead instances of a service until release is called.
func startReaper(s *session.Session, name string) (release func()) {
	all := s.Value("registry guards", func() any { return &reaperSet{byService: map[string]*reaper{}} }).(*reaperSet)
	all.mu.Lock()
	defer all.mu.Unlock()
	g := all.byService[name]
	if g == nil {
		ctx, stop := context.WithCancel(context.Background())
		g = &reaper{stop: stop}
		g.running.Go(func() { owned.NewReaper(s.Store(), s.ID, new(owned.RemovalLimiter).Wait).Run(ctx, dirOf(name), nil) })
		all.byService[name] = g
	}
	g.members++
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		g.members--
		if g.members == 0 {
			delete(all.byService, name)
			g.stop()
			g.running.Wait()
		}
	}
}
