package session

import (
	"context"
	"maps"
	"sync"
)

// AtClose registers fn to run when the session is closed. Close calls fn after it
// has deleted the session's files, so that fn can delete other files that are no
// longer used. Close runs all registered functions concurrently, and cancels their
// contexts when the time limit of Close expires. A later call with the same key
// replaces the function.
//
// AtClose ignores fn if 256 functions are already registered. fn does not run if
// Close can't reach the store. AtClose is for recipes.
func (s *Session) AtClose(key string, fn func(ctx context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.atClose[key]; known || len(s.atClose) < maxAtClose {
		s.atClose[key] = fn
	}
}

// Background runs fn on a new goroutine. Close cancels fn's context and waits for
// fn to return. Calls with a key that was used before do nothing. Background is for
// recipes.
func (s *Session) Background(key string, fn func(ctx context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.background[key] {
		return
	}
	s.background[key] = true
	s.wg.Go(func() { fn(s.heartbeatCtx) })
}

// runAtClose runs the functions registered with AtClose and waits for them.
func (s *Session) runAtClose() {
	s.mu.Lock()
	fns := maps.Clone(s.atClose)
	s.mu.Unlock()
	var wg sync.WaitGroup
	for _, fn := range fns {
		wg.Go(func() { fn(s.ctx) })
	}
	wg.Wait()
}

// Remember caches value under key. It may drop older values to make room. Recipes use
// it to save requests.
func (s *Session) Remember(key string, value any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.cache) >= maxCached {
		clear(s.cache)
	}
	s.cache[key] = value
}

// Recall returns the value that Remember cached under key, or nil. It is for recipes.
func (s *Session) Recall(key string) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cache[key]
}
