package httpsession

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Sweep is the cluster's sweep. It ends the sessions that have expired, by the rule of
// liveness.Challenge. Once a minute, it deletes the files that they have left behind. It returns
// when ctx is done, or when due reports false and no such files remain.
//
// Sessions end on a separate goroutine, so no number of files delays that. Errors are ignored,
// because the next round tries again.
func Sweep(ctx context.Context, st liveness.Store, due func() bool) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() { endSessions(ctx, st) })
	rounds := time.Tick(sweepInterval)
	for more := false; more || due(); {
		select {
		case <-rounds:
			more = deleteLeftovers(ctx, st)
		case <-ctx.Done():
			return
		}
	}
}

// endSessions ends expired sessions until ctx is done. Unlike in liveness.Sweep, a round doesn't
// wait for its verdicts. So a session with a TTL of an hour delays the end of no other.
func endSessions(ctx context.Context, st liveness.Store) {
	var wg sync.WaitGroup
	defer wg.Wait()
	checks := taskSet[expiryCheck]{ctx: ctx, wg: &wg}
	var seen map[string]sessionObservation
	for {
		list, _ := recipe.List(ctx, st, livestate.SessionGlob())
		seen = observeSessions(list, seen)
		for _, id := range quietSessions(ctx, st, list, seen) {
			checks.keepRunning(id, 2*liveness.MaxTTL, func() expiryCheck { return expiryCheck{st, id} })
		}
		if sleep.For(ctx, quietTime) != nil {
			return
		}
	}
}

// An expiryCheck watches a session until it sends a heartbeat or expires.
type expiryCheck struct {
	st liveness.Store
	id string
}

func (e expiryCheck) run(ctx context.Context) { _, _ = liveness.Challenge(ctx, e.st, e.id) }

// A sessionObservation is the rev of a session, and the time for which the lists have shown that rev.
type sessionObservation struct {
	rev   int64
	quiet time.Duration
}

// observeSessions returns an observation for each path in list, given the result for the previous
// list.
func observeSessions(list []client.File, before map[string]sessionObservation) map[string]sessionObservation {
	seen := make(map[string]sessionObservation, len(list))
	for _, f := range list {
		s := sessionObservation{rev: f.Rev}
		if last := before[f.Path]; last.rev == f.Rev {
			s.quiet = last.quiet + quietTime
		}
		seen[f.Path] = s
	}
	return seen
}

// quietSessions returns the ids of the sessions that can expire, and have been quiet for maxQuiet,
// or for more than a sixth of their TTL. That spares most live sessions with long TTLs, and still
// ends a dead one within 2*quietTime and 1.2 TTL. It omits the current sessions of Redis agents.
func quietSessions(ctx context.Context, st liveness.Store, list []client.File, seen map[string]sessionObservation) (ids []string) {
	var agents []string
	for _, f := range list {
		quiet := seen[f.Path].quiet
		if quiet == 0 || livestate.KindOf(f.Path, f.Value) != livestate.Sessions {
			continue
		}
		r, err := liveness.ParseRecord(f.Value)
		switch {
		case err != nil || r.Kept():
		case quiet <= r.TTL()/6 && quiet < maxQuiet:
		case strings.HasPrefix(r.Who, livestate.AgentPrefix): // a group's files could name anybody's session
			agents = append(agents, path.Base(f.Path))
		default:
			ids = append(ids, path.Base(f.Path))
		}
	}
	return append(ids, withoutAgents(ctx, st, agents)...)
}

// withoutAgents returns ids without the current sessions of Redis agents, or none after an error.
// Agents end each other's sessions. If all of them are cut off from the store, their master may
// still be serving, and the end of its session would close its gate when they return.
//
// A group names one session for each server and one for its master, so only those can remain.
func withoutAgents(ctx context.Context, st liveness.Store, ids []string) []string {
	if len(ids) == 0 {
		return nil
	}
	agents := make(map[string]bool)
	for _, glob := range livestate.AgentGlobs() {
		files, err := recipe.List(ctx, st, glob)
		if err != nil {
			return nil
		}
		for _, f := range files {
			agents[livestate.AgentSession(f.Path, f.Value)] = true
		}
	}
	return slices.DeleteFunc(ids, func(id string) bool { return agents[id] })
}

// deleteLeftovers deletes files whose sessions are gone, and reports whether some may remain.
// Instances of services go a third at a time.
func deleteLeftovers(ctx context.Context, st liveness.Store) (more bool) {
	w := &writeRecorder{Store: st}
	err := errors.Join(owned.DeleteOrphans(ctx, w), lockqueue.DeleteUnused(ctx, st))
	return w.wrote || recipe.Transient(err)
}

// A writeRecorder is a store for one goroutine. It records whether a transaction has succeeded.
type writeRecorder struct {
	liveness.Store
	wrote bool
}

func (w *writeRecorder) Txn(ctx context.Context, t client.Txn) (int64, error) {
	rev, err := w.Store.Txn(ctx, t)
	w.wrote = w.wrote || err == nil
	return rev, err
}
