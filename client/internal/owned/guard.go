package owned

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// closeGrace is the time for a closed session to delete its own files. After that,
// guards treat them like the files of a crashed program.
const closeGrace = 100 * time.Millisecond

// updatePause is the least time between two updates of Guard.Run, which each examine all files.
const updatePause = 100 * time.Millisecond

// maxStartPause is the longest time between two attempts of Guard.Run to read the files at first.
const maxStartPause = 5 * time.Second

// Guard deletes the files of crashed programs. Every program that uses a directory
// has a Guard. Only files whose sessions may still exist matter here: the owner of
// the oldest file watches the sessions of all other files, and the other owners
// watch the session of the oldest file. This takes only two watches per file, yet a
// single remaining program detects that all others have crashed.
type Guard struct {
	st   session.Store
	self func() string
	hold func(ctx context.Context, files func() int) error
	wg   sync.WaitGroup

	mu      sync.Mutex // guards the following fields
	files   []guarded
	oldest  string           // the first session in files that is not known to be dead
	dead    map[version]bool // the file's session no longer exists
	watched map[version]context.CancelFunc
	// represented has the time until which the Guard acts for each session.
	represented map[string]time.Time
}

// version distinguishes a file from a copy of it that is restored from a backup.
type version struct {
	path string
	rev  int64
}

// guarded is a file, with its session. That is "" if the file was created by hand.
type guarded struct {
	version
	owner string
}

// NewGuard returns a Guard. self returns the current session of this program, or ""
// if it has none. hold may be nil. Otherwise it is called before a file is deleted,
// and can delay the deletion. Its argument files returns the current number of
// files.
func NewGuard(st session.Store, self func() string, hold func(ctx context.Context, files func() int) error) *Guard {
	return &Guard{
		st: st, self: self, hold: hold,
		dead: make(map[version]bool), watched: make(map[version]context.CancelFunc), represented: make(map[string]time.Time),
	}
}

// Update sets the current files, in order of their revs.
func (g *Guard) Update(files []client.File) {
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.files
	g.files = make([]guarded, len(files))
	for i, f := range files {
		v := version{f.Path, f.Rev}
		for len(old) > 0 && compareVersions(old[0].version, v) < 0 {
			old = old[1:]
		}
		if len(old) > 0 && old[0].version == v {
			g.files[i] = old[0] // OwnerOf is slow
		} else {
			g.files[i] = guarded{v, livestate.OwnerOf(f.Path, f.Value)}
		}
	}
	maps.DeleteFunc(g.represented, func(_ string, until time.Time) bool { return time.Now().After(until) })
	g.updateWatches()
}

// Run keeps g up to date with the files in dir, until ctx is done or the client is closed. Then it
// closes g. Unless report is nil, Run calls it with the files after each update, and with the error
// if the store rejects the watch. Run outlasts such an error, because a right may return.
func (g *Guard) Run(ctx context.Context, dir string, report func([]client.File, error)) {
	defer g.Close()
	if report == nil {
		report = func([]client.File, error) {}
	}
	f, err := client.Follow(ctx, g.st, dir+"/*")
	for retry := (backoff.Backoff{Min: updatePause, Max: maxStartPause}); err != nil; {
		if ctx.Err() == nil && (!recipe.Transient(err) || errors.Is(err, client.ErrDenied)) {
			report(nil, err)
		}
		if errors.Is(err, client.ErrClosed) || sleep.For(ctx, retry.Fail()) != nil {
			return
		}
		f, err = client.Follow(ctx, g.st, dir+"/*")
	}
	defer f.Close()
	for {
		v, err := f.Next(ctx)
		if ctx.Err() != nil {
			return
		}
		var files []client.File // none after an error, so that the watches of sessions start again too
		if err == nil {
			files = byRev(v)
		}
		g.Update(files)
		report(files, err)
		if errors.Is(err, client.ErrClosed) || sleep.For(ctx, updatePause) != nil {
			return
		}
	}
}

// Represent makes g act for the session id during d, because its owner runs no
// Guard. If that session owns the oldest file, g watches all sessions.
func (g *Guard) Represent(id string, d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, known := g.represented[id]
	g.represented[id] = time.Now().Add(d)
	if !known && id == g.oldest {
		g.updateWatches()
	}
}

// Represents reports whether g acts for the session id.
func (g *Guard) Represents(id string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Now().Before(g.represented[id])
}

// updateWatches starts and stops goroutines to watch the right files. The caller
// holds g.mu.
func (g *Guard) updateWatches() {
	want := make(map[version]bool)
	self := g.self()
	g.oldest = ""
	watchesAll := false
	for _, f := range g.files {
		switch {
		case f.owner == "":
		case g.dead[f.version]:
			want[f.version] = true
		case g.oldest == "":
			g.oldest = f.owner
			watchesAll = f.owner == self || !g.represented[f.owner].IsZero()
			want[f.version] = f.owner != self
		case watchesAll && f.owner != self:
			want[f.version] = true
		}
	}
	for v, cancel := range g.watched {
		if !want[v] {
			cancel()
			delete(g.watched, v)
			delete(g.dead, v)
		}
	}
	for v, wanted := range want {
		if wanted && g.watched[v] == nil {
			ctx, cancel := context.WithCancel(context.Background())
			g.watched[v] = cancel
			g.wg.Go(func() { g.watch(ctx, v) })
		}
	}
}

// watch waits until a file's session no longer exists and then deletes the file.
func (g *Guard) watch(ctx context.Context, f version) {
	if session.AwaitDeath(ctx, g.st, SessionOf(f.path)) != nil {
		return
	}
	g.mu.Lock()
	if ctx.Err() == nil {
		g.dead[f] = true
		g.updateWatches() // another file is now the oldest with a live session
	}
	g.mu.Unlock()
	if sleep.For(ctx, closeGrace) != nil || g.hold != nil && g.hold(ctx, g.count) != nil {
		return
	}
	_, _ = removeDead(ctx, g.st, f.path)
}

func compareVersions(a, b version) int {
	return cmp.Or(cmp.Compare(a.rev, b.rev), cmp.Compare(a.path, b.path))
}

func (g *Guard) count() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.files)
}

// Close stops all goroutines and waits for them.
func (g *Guard) Close() {
	g.mu.Lock()
	for _, cancel := range g.watched {
		cancel()
	}
	clear(g.watched)
	g.files = nil
	g.mu.Unlock()
	g.wg.Wait()
}

// RemovalWindow is the period in which at most a third of the instances is removed
// because their sessions have expired.
const RemovalWindow = time.Minute

// Brake delays the removal of instances if many of them die at the same time. Each
// program has its own, and all of them watch the oldest instance. If that instance
// dies too, a program may not count its removal by another one, and allow one more.
type Brake struct {
	mu      sync.Mutex
	removed []time.Time // times of removals within RemovalWindow; guarded by mu
}

// Wait returns when another instance may be removed.
func (b *Brake) Wait(ctx context.Context, instances func() int) error {
	for {
		pause := b.reserve(time.Now(), instances())
		if pause == 0 {
			return ctx.Err()
		}
		if err := sleep.For(ctx, pause); err != nil {
			return err
		}
	}
}

// reserve returns 0 if an instance may be removed now, and otherwise the time to
// wait before the next attempt.
func (b *Brake) reserve(now time.Time, instances int) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.removed) > 0 && now.Sub(b.removed[0]) >= RemovalWindow {
		b.removed = b.removed[1:]
	}
	n := len(b.removed)
	if n > 0 && 3*(n+1) > instances+n {
		return RemovalWindow - now.Sub(b.removed[0])
	}
	b.removed = append(b.removed, now)
	return 0
}

// Follow yields the list of files that match glob, in order of their revs: first
// the current list, even if it is empty, and then a new list after each change. It
// retries while the store is unavailable. If it fails, the error is the last
// element.
func Follow(ctx context.Context, st session.Store, glob string) iter.Seq2[[]client.File, error] {
	return func(yield func([]client.File, error) bool) {
		for v, err := range client.Views(ctx, st, glob) {
			if !yield(byRev(v), err) {
				return
			}
		}
	}
}

// byRev returns the files of v in order of their revs.
func byRev(v client.View) []client.File {
	return slices.SortedFunc(maps.Values(v.Files), func(a, b client.File) int {
		return compareVersions(version{a.Path, a.Rev}, version{b.Path, b.Rev})
	})
}
