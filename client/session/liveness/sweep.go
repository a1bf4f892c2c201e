package liveness

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// If an owner dies without closing its session, clients that wait for what it holds
// end the session; see expiry.go. Sweeps end the sessions that no client waits for, and
// delete what they have left behind. The cluster's leader sweeps (httpsession.Sweep), and so do
// sessions that use services, barriers or flags.

// AfterSweep makes the session sweep periodically until it is closed. After each Sweep
// it calls clean, which deletes the files of sessions that are gone. All sessions
// together sweep about once a minute. A later call with the same key replaces the
// function.
func (s *Session) AfterSweep(key string, clean func(context.Context, Store) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.cleaners) == 0 && !s.closed {
		s.wg.Go(func() { s.sweep(s.heartbeatCtx) })
	}
	s.cleaners[key] = clean
}

// sweep runs until ctx is done. It ignores errors, because the next sweep tries again.
func (s *Session) sweep(ctx context.Context) {
	recipe.Sweep(ctx, sweepInterval, func() int { return s.sweepers(ctx) }, func() {
		Sweep(ctx, s.st)
		s.mu.Lock()
		cleaners := maps.Clone(s.cleaners)
		s.mu.Unlock()
		for _, clean := range cleaners {
			_ = clean(ctx, s.st)
		}
	})
}

// sweepers estimates the number of live sessions from the times of their heartbeats. It may miss
// those with a longer TTL than that of s, which only makes s sweep more often.
func (s *Session) sweepers(ctx context.Context) int {
	list, _ := recipe.List(ctx, s.st, Dir+"/*", client.NoValues(), client.Local())
	if len(list) == 0 {
		return 0
	}
	newest := slices.MaxFunc(list, func(a, b client.File) int { return a.Time.Compare(b.Time) })
	silent := func(f client.File) bool { return newest.Time.Sub(f.Time) > s.cfg.times.Gap }
	return len(slices.DeleteFunc(list, silent))
}

// Sweep ends the sessions that have expired, by the same rules as AwaitDeath. It
// takes at least DefaultTTL, and longer if it ends a session with a longer TTL. It
// returns the number of sessions that it found. Sessions that use services,
// barriers or flags call it by themselves.
func Sweep(ctx context.Context, st Store) (int, error) {
	before, err := recipe.List(ctx, st, Dir+"/*", client.NoValues(), client.Local())
	if err != nil {
		return 0, err
	}
	if err := sleep.For(ctx, DefaultTTL); err != nil {
		return 0, err
	}
	revs := make(map[string]int64, len(before))
	for _, f := range before {
		revs[f.Path] = f.Rev
	}
	st = &revClock{Store: st} // the wait for the first sessions counts for all others
	return forEach(ctx, st, func(f client.File) error {
		r, err := ParseRecord(f.Value)
		if revs[f.Path] != f.Rev || err != nil || r.Kept() {
			return nil
		}
		_, err = Challenge(ctx, st, path.Base(f.Path))
		return err
	})
}

// EndExited ends the sessions of processes that ran on this host and have exited.
// It does not wait for their TTL.
func EndExited(ctx context.Context, st Store) error {
	_, err := forEach(ctx, st, func(f client.File) error {
		r, err := ParseRecord(f.Value)
		if err != nil || !r.HasExited(ctx) {
			return nil
		}
		err = deleteSession(ctx, st, f.Path, f.Rev)
		if errors.Is(err, client.ErrRevMismatch) || errors.Is(err, client.ErrDenied) {
			return nil // a client with the right to end it does so after the TTL
		}
		return err
	})
	return err
}

// forEach calls fn concurrently for each session, but not for other files in Dir. It
// returns the number of sessions and the first error.
func forEach(ctx context.Context, st Store, fn func(client.File) error) (int, error) {
	list, err := recipe.List(ctx, st, Dir+"/*")
	if err != nil {
		return 0, err
	}
	list = slices.DeleteFunc(list, func(f client.File) bool {
		return livestate.KindOf(f.Path, f.Value) != livestate.Sessions
	})
	var g errgroup.Group
	g.SetLimit(sweepConcurrency)
	for _, f := range list {
		g.Go(func() error { return fn(f) })
	}
	return len(list), g.Wait()
}
