package registry

import (
	"context"
	"sync"

	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/session"
)

// guards runs one owned.Guard for each service in which a session has members.
type guards struct {
	mu        sync.Mutex // guards byService, and the counts in it
	byService map[string]*guard
}

type guard struct {
	members int
	stop    context.CancelFunc
	running sync.WaitGroup
}

// guardService removes the dead instances of a service until release is called.
func guardService(s *session.Session, name string) (release func()) {
	all := s.Value("registry guards", func() any { return &guards{byService: map[string]*guard{}} }).(*guards)
	all.mu.Lock()
	defer all.mu.Unlock()
	g := all.byService[name]
	if g == nil {
		ctx, stop := context.WithCancel(context.Background())
		g = &guard{stop: stop}
		g.running.Go(func() { owned.NewGuard(s.Store(), s.ID, new(owned.Brake).Wait).Run(ctx, dirOf(name), nil) })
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
