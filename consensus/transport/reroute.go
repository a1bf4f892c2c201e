package transport

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// A route finder is a goroutine that runs link.findRoutes. It opens a session on a better route,
// and offers it to link.run. A link has one finder for the direct route and one for routes through
// relays, because a dial on a broken link takes seconds to fail.

// wantedDirect returns the direct route if it is wanted in place of a tunnel. Without a
// session, link.run dials that route itself.
func (l *link) wantedDirect() []route {
	if s := l.openSession(); s == nil || s.via.direct() {
		return nil
	}
	return l.wanted([]route{nil}) // one route without relays
}

// wantedRelayed returns the routes through relays that are wanted.
func (l *link) wantedRelayed() []route { return l.wanted(l.t.relayedRoutes(l.id)) }

// wanted selects the routes that the link would change to, in the order to try
// them. If no session works, any route will do, but those that are held down come last.
// The link leaves a working session only for a shorter route that is not held down, and never
// during a snapshot, which would have to start again.
func (l *link) wanted(routes []route) []route {
	s, _ := l.workingSession()
	l.mu.Lock()
	defer l.mu.Unlock()
	var good, held []route
	for _, r := range routes {
		if l.holdDowns.holds(r, time.Now()) {
			held = append(held, r)
		} else {
			good = append(good, r)
		}
	}
	switch {
	case s == nil:
		return append(good, held...)
	case l.sendingSnapshot:
		return nil
	}
	return slices.DeleteFunc(good, func(r route) bool { return len(r) >= len(s.via) })
}

// findRoutes tries the wanted routes in turn, until the link is closed.
func (l *link) findRoutes(wanted func() []route) {
	pauses := backoff.Backoff{Min: routeFinderDelay, Max: max(routeFinderDelay, l.t.c.Limits.MaxBackoff)}
	for l.t.awaitRoutes(l.ctx, func() bool { return len(wanted()) > 0 }) {
		pause := routeFinderDelay
		for try := 0; sleep.For(l.ctx, pause) == nil; try++ {
			routes := wanted()
			if len(routes) == 0 {
				break
			}
			l.offer(routes[try%len(routes)], wanted)
			pause = pauses.Pause(try + 1)
		}
	}
}

// offer opens a session on a route, and passes it to link.run. It gives up as soon as the
// route is no longer wanted.
func (l *link) offer(via route, wanted func() []route) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	watcher.Go(func() {
		l.t.awaitRoutes(ctx, func() bool { return !via.in(wanted()) })
		cancel()
	})

	s, err := l.newSession(ctx, via, l.t.c.Limits.HandshakeTimeout)
	if err != nil {
		l.t.c.Logger.Debug("dial failed", "peer", l.id, "addr", l.addr, "via", via, "err", err)
		return
	}
	select {
	case l.offers <- s:
	case <-ctx.Done():
		s.close()
	}
}

// awaitOffer returns a context that is done when a route finder has offered a session that is
// still wanted. stop ends the wait, and returns that session or nil.
func (l *link) awaitOffer() (ctx context.Context, stop func() *peerSession) {
	ctx, cancel := context.WithCancel(l.ctx)
	result := make(chan *peerSession, 1)
	go func() {
		result <- l.nextOffer(ctx)
		cancel()
	}()
	return ctx, func() *peerSession {
		cancel()
		return <-result
	}
}

func (l *link) nextOffer(ctx context.Context) *peerSession {
	for {
		select {
		case s := <-l.offers:
			wanted := s.via.in(l.wantedDirect()) || s.via.in(l.wantedRelayed())
			if wanted && !l.draining.Load() {
				return s
			}
			s.close()
		case <-ctx.Done():
			return nil
		}
	}
}

// awaitRoutes waits until a condition about the routes holds. It returns false if ctx is
// done.
func (t *Transport) awaitRoutes(ctx context.Context, holds func() bool) bool {
	for ctx.Err() == nil {
		changed := t.routesChanged.Next()
		if holds() {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return false
}
