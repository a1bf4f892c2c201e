package owned

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/livestate"
	"github.com/doozer-store/doozer/internal/sleep"
)

// closeGrace is the time for a closed session to delete its own files. After that,
// guards treat them like the files of a crashed program.
const closeGrace = 100 * time.Millisecond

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
	files   []client.File
	dead    map[string]bool               // sessions that no longer exist, by file version
	watched map[string]context.CancelFunc // by file version
	// represented has the time until which the Guard acts for each session.
	represented map[string]time.Time
}

// NewGuard returns a Guard. self returns the current session of this program, or ""
// if it has none. hold may be nil. Otherwise it is called before a file is deleted,
// and can delay the deletion. Its argument files returns the current number of
// files.
func NewGuard(st session.Store, self func() string, hold func(ctx context.Context, files func() int) error) *Guard {
	return &Guard{
		st: st, self: self, hold: hold,
		dead: make(map[string]bool), watched: make(map[string]context.CancelFunc), represented: make(map[string]time.Time),
	}
}

// Update sets the current files, in order of their revs.
func (g *Guard) Update(files []client.File) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.files = files
	maps.DeleteFunc(g.represented, func(_ string, until time.Time) bool { return time.Now().After(until) })
	g.updateWatches()
}

// Run keeps g up to date with the files in dir, until ctx is done or the store rejects
// the watch. Then it closes g.
func (g *Guard) Run(ctx context.Context, dir string) {
	defer g.Close()
	for files, err := range Follow(ctx, g.st, dir+"/*") {
		if err == nil {
			g.Update(files)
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
	if !known {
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
	want := make(map[string]bool)
	self := g.self()
	oldest := ""
	for _, f := range g.files {
		id := livestate.OwnerOf(f.Path, f.Value)
		switch {
		case id == "": // created by hand
		case g.dead[versionOf(f)]:
			want[versionOf(f)] = true
		case oldest == "":
			oldest = id
			want[versionOf(f)] = id != self
		case oldest == self || !g.represented[oldest].IsZero():
			want[versionOf(f)] = id != self
		}
	}
	for version, cancel := range g.watched {
		if !want[version] {
			cancel()
			delete(g.watched, version)
			delete(g.dead, version)
		}
	}
	for _, f := range g.files {
		if version := versionOf(f); want[version] && g.watched[version] == nil {
			ctx, cancel := context.WithCancel(context.Background())
			g.watched[version] = cancel
			g.wg.Go(func() { g.watch(ctx, f) })
		}
	}
}

// watch waits until a file's session no longer exists and then deletes the file.
func (g *Guard) watch(ctx context.Context, f client.File) {
	if session.AwaitDeath(ctx, g.st, SessionOf(f.Path)) != nil {
		return
	}
	g.mu.Lock()
	if ctx.Err() == nil {
		g.dead[versionOf(f)] = true
		g.updateWatches() // another file is now the oldest with a live session
	}
	g.mu.Unlock()
	if sleep.For(ctx, closeGrace) != nil || g.hold != nil && g.hold(ctx, g.count) != nil {
		return
	}
	_, _ = removeDead(ctx, g.st, f.Path)
}

// versionOf distinguishes a file from a copy of it that is restored from a backup.
func versionOf(f client.File) string { return fmt.Sprint(f.Path, "@", f.Rev) }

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
		byRev := func(a, b client.File) int { return cmp.Compare(a.Rev, b.Rev) }
		use := func(v recipe.View) bool { return yield(slices.SortedFunc(maps.Values(v.Files), byRev), nil) }
		if err := recipe.Retry(ctx, func() error { return recipe.Follow(ctx, st, glob, use) }); err != nil {
			yield(nil, err)
		}
	}
}
