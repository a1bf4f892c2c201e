package registry

import (
	"context"
	"sync"

	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/session/liveness"
)

// reaperSet runs one owned.Reaper for each service in which a session has members.
type reaperSet struct {
	mu        sync.Mutex // guards byService, and the counts in it
	byService map[string]*reaper
}

// reaper is a running owned.Reaper, which the members of one service share.
type reaper struct {
	members int
	stop    context.CancelFunc
	running sync.WaitGroup
}

// startReaper removes the dead instances of a service until release is called.
func startReaper(s *liveness.Session, name string) (release func()) {
	all := s.Value("registry reapers", func() any { return &reaperSet{byService: map[string]*reaper{}} }).(*reaperSet)
	all.mu.Lock()
	defer all.mu.Unlock()
	r := all.byService[name]
	if r == nil {
		ctx, stop := context.WithCancel(context.Background())
		r = &reaper{stop: stop}
		r.running.Go(func() { owned.NewReaper(s.Store(), s.ID, new(owned.RemovalLimiter).Wait).Run(ctx, dirOf(name), nil) })
		all.byService[name] = r
	}
	r.members++
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		r.members--
		if r.members == 0 {
			delete(all.byService, name)
			r.stop()
			r.running.Wait()
		}
	}
}
