package failover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Follower keeps the View of a group up to date. It is safe for concurrent use.
type Follower struct {
	st    session.Store
	paths Paths
	log   *slog.Logger

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	files    map[string]client.File
	sessions map[string]*followedSession
	view     View
	changed  sleep.Broadcast
	// confirmed is the time of the last request whose response showed that the
	// register in files is current.
	confirmed time.Time
}

// followedSession is the state of one session.
type followedSession struct {
	stop          context.CancelFunc
	known         bool // its file has been read at least once
	alive         bool
	rev           int64
	lastHeartbeat time.Time
}

// Follow starts to follow a group and returns when it has read the group's files. A
// group that was never created has an empty view; that is not an error. ctx applies
// to the first read only. The Follower runs until Close, and the store must outlive
// it.
func Follow(ctx context.Context, st session.Store, group string) (*Follower, error) {
	return FollowWith(ctx, st, group, slog.New(slog.DiscardHandler))
}

// FollowWith is like Follow, and logs the errors that end the group's watch.
func FollowWith(ctx context.Context, st session.Store, group string, log *slog.Logger) (*Follower, error) {
	paths, err := PathsOf(group)
	if err != nil {
		return nil, err
	}
	f := &Follower{
		st: st, paths: paths, log: log.With("group", group),
		sessions: make(map[string]*followedSession),
	}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	asked := time.Now()
	v, err := recipe.Read(ctx, st, paths.Glob())
	if err != nil {
		f.cancel()
		return nil, fmt.Errorf("follow group %s: %w", group, err)
	}
	f.update(v, asked)
	f.wg.Go(f.watch)
	f.wg.Go(f.checkFresh)
	return f, nil
}

// Close stops the Follower and waits for its goroutines. It may be called more than
// once.
func (f *Follower) Close() error {
	f.cancel()
	f.wg.Wait()
	return nil
}

// View returns the current view.
func (f *Follower) View() View {
	f.mu.Lock()
	defer f.mu.Unlock()
	v := f.view
	v.Fresh = !f.confirmed.IsZero() && time.Since(f.confirmed) < v.Conf.TTL()
	return v
}

// Changed returns a channel that is closed when the view changes. The channel is
// not closed when the view becomes stale: Fresh is computed when View is called.
func (f *Follower) Changed() <-chan struct{} { return f.changed.Next() }

// Wait returns the first view for which ok returns true, or the error of ctx.
func (f *Follower) Wait(ctx context.Context, ok func(View) bool) (View, error) {
	for {
		changed := f.Changed()
		v := f.View()
		if ok(v) {
			return v, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return v, ctx.Err()
		}
	}
}

// Catch returns when the view includes all changes up to rev.
func (f *Follower) Catch(ctx context.Context, rev int64) error {
	_, err := f.Wait(ctx, func(v View) bool { return v.Rev >= rev })
	return err
}

// update replaces the files with those of v. They were read after the time asked, or
// result from the changes since such a read.
func (f *Follower) update(v client.View, asked time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if asked.After(f.confirmed) {
		f.confirmed = asked
	}
	f.files = maps.Clone(v.Files)
	f.view.Rev = max(f.view.Rev, v.Rev)
	f.rebuild()
}

// watch keeps the view up to date until Close. It starts over after any error, because
// access that was denied may be granted again.
func (f *Follower) watch() {
	for f.ctx.Err() == nil {
		asked := time.Now()
		for v, err := range client.Views(f.ctx, f.st, f.paths.Glob()) {
			if err == nil {
				f.update(v, asked)
			} else if f.ctx.Err() == nil {
				f.log.Warn("the watch of the group failed; starting it again", "err", err)
			}
		}
		_ = sleep.For(f.ctx, freshInterval(f.View().Conf.TTL()))
	}
}

// rebuild builds the view from the files and wakes the waiters. f.mu is held.
func (f *Follower) rebuild() {
	rev := f.view.Rev
	named := make(map[string]bool)
	f.view = Build(f.paths, f.files, func(id string) (bool, time.Time) {
		named[id] = true
		s := f.sessions[id]
		if s == nil || !s.known {
			return id != "", time.Time{}
		}
		return s.alive, s.lastHeartbeat
	})
	f.view.Rev = max(f.view.Rev, rev)
	delete(named, "")
	f.followSessions(named)
	f.changed.Notify()
}

// followSessions follows exactly the sessions in want. It must include dead sessions that the
// view omits, because an unknown session counts as alive. f.mu is held.
func (f *Follower) followSessions(want map[string]bool) {
	for id, s := range maps.All(f.sessions) {
		if !want[id] {
			s.stop()
			delete(f.sessions, id)
		}
	}
	for id := range want {
		if f.sessions[id] != nil || f.ctx.Err() != nil {
			continue
		}
		ctx, stop := context.WithCancel(f.ctx)
		s := &followedSession{stop: stop}
		f.sessions[id] = s
		f.wg.Go(func() { f.followSession(ctx, id, s) })
	}
}

// followSession keeps the state of one session up to date until the session ends or
// ctx is done. A session ends when its file is deleted. Session ids are not reused.
func (f *Follower) followSession(ctx context.Context, id string, s *followedSession) {
	path := session.PathOf(id)
	for ctx.Err() == nil {
		began := time.Now()
		file, err := f.st.Get(ctx, path)
		if errors.Is(err, client.ErrNotExist) {
			f.updateSession(s, false, 0)
			return
		}
		if err == nil {
			f.updateSession(s, true, file.Rev)
			if f.followHeartbeats(ctx, path, file.Rev, s) {
				return
			}
		}
		// Pause only after a quick failure, because the end of the session goes unseen meanwhile.
		_ = sleep.For(ctx, min(freshInterval(f.View().Conf.TTL()), sessionWatch)-time.Since(began))
	}
}

// followHeartbeats returns true when the session ends. It returns false if the
// watch fails or reaches its time limit, and the file is then read again.
func (f *Follower) followHeartbeats(ctx context.Context, path string, rev int64, s *followedSession) (dead bool) {
	ctx, cancel := context.WithTimeout(ctx, sessionWatch)
	defer cancel()
	for ev, err := range f.st.Watch(ctx, path, client.From(rev+1)) {
		if err != nil {
			return false
		}
		f.updateSession(s, !ev.Del, ev.Rev)
		if ev.Del {
			return true
		}
	}
	return false
}

// updateSession records that the file of a session is at rev or was deleted. A
// heartbeat alone does not wake callers of Wait.
func (f *Follower) updateSession(s *followedSession, alive bool, rev int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	news := !s.known || s.alive != alive
	if alive && rev > s.rev {
		s.lastHeartbeat = time.Now()
	}
	s.known = true
	s.alive = alive
	s.rev = max(s.rev, rev)
	if news {
		f.rebuild()
		return
	}
	nodes := slices.Clone(f.view.Nodes)
	for i := range nodes {
		if s := f.sessions[nodes[i].Session]; s != nil {
			nodes[i].Beat = s.lastHeartbeat
		}
	}
	f.view.Nodes = nodes
}

// checkFresh reads the register from the store periodically to find out whether the
// view is fresh. A silent watch can mean that nothing changed or that the
// connection is lost.
func (f *Follower) checkFresh() {
	for f.ctx.Err() == nil {
		ttl := f.View().Conf.TTL()
		asked := time.Now()
		ctx, cancel := context.WithTimeout(f.ctx, ttl)
		file, err := f.st.Get(ctx, f.paths.Register())
		cancel()
		if err == nil || errors.Is(err, client.ErrNotExist) {
			f.mu.Lock()
			if f.files[f.paths.Register()].Rev >= file.Rev {
				f.confirmed = asked
			}
			f.mu.Unlock()
		}
		_ = sleep.For(f.ctx, freshInterval(ttl))
	}
}
