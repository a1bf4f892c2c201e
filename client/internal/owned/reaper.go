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
// reapers treat them like the files of a crashed program.
const closeGrace = 100 * time.Millisecond

// updatePause is the least time between two updates of Reaper.Run, which each examine all files.
const updatePause = 100 * time.Millisecond

// maxStartPause is the longest time between two attempts of Reaper.Run to read the files at first.
const maxStartPause = 5 * time.Second

// Reaper deletes the files of crashed programs. Every program that uses a directory
// has a Reaper. Only files whose sessions may still exist matter here: the owner of
// the oldest file watches the sessions of all other files, and the other owners
// watch the session of the oldest file. This takes only two watches per file, yet a
// single remaining program detects that all others have crashed.
type Reaper struct {
	st           session.Store
	ownSession   func() string
	delayRemoval func(ctx context.Context, files func() int) error
	wg           sync.WaitGroup

	mu      sync.Mutex // guards the following fields
	files   []trackedFile
	oldest  string               // the first session in files that is not known to be dead
	dead    map[fileVersion]bool // the file's session no longer exists
	watched map[fileVersion]context.CancelFunc
	// actsUntil has the time until which the Reaper acts for each session.
	actsUntil map[string]time.Time
}

// fileVersion distinguishes a file from a copy of it that is restored from a backup.
type fileVersion struct {
	path string
	rev  int64
}

// trackedFile is a file, with its session. That is "" if the file was created by hand.
type trackedFile struct {
	fileVersion
	owner string
}

// NewReaper returns a Reaper. ownSession returns the current session of this program, or ""
// if it has none. delayRemoval may be nil. Otherwise it is called before a file is deleted,
// and can delay the deletion. Its argument files returns the current number of
// files.
func NewReaper(st session.Store, ownSession func() string, delayRemoval func(ctx context.Context, files func() int) error) *Reaper {
	return &Reaper{
		st: st, ownSession: ownSession, delayRemoval: delayRemoval,
		dead: make(map[fileVersion]bool), watched: make(map[fileVersion]context.CancelFunc), actsUntil: make(map[string]time.Time),
	}
}

// Update sets the current files, in order of their revs.
func (r *Reaper) Update(files []client.File) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.files
	r.files = make([]trackedFile, len(files))
	for i, f := range files {
		v := fileVersion{f.Path, f.Rev}
		for len(old) > 0 && compareVersions(old[0].fileVersion, v) < 0 {
			old = old[1:]
		}
		if len(old) > 0 && old[0].fileVersion == v {
			r.files[i] = old[0] // OwnerOf is slow
		} else {
			r.files[i] = trackedFile{v, livestate.OwnerOf(f.Path, f.Value)}
		}
	}
	maps.DeleteFunc(r.actsUntil, func(_ string, until time.Time) bool { return time.Now().After(until) })
	r.updateWatches()
}

// Run keeps r up to date with the files in dir, until ctx is done or the client is closed. Then it
// closes r. Unless report is nil, Run calls it with the files after each update, and with the error
// if the store rejects the watch. Run outlasts such an error, because a right may return.
func (r *Reaper) Run(ctx context.Context, dir string, report func([]client.File, error)) {
	defer r.Close()
	if report == nil {
		report = func([]client.File, error) {}
	}
	f, err := client.Follow(ctx, r.st, dir+"/*")
	for retry := (backoff.Backoff{Min: updatePause, Max: maxStartPause}); err != nil; {
		if ctx.Err() == nil && (!recipe.Transient(err) || errors.Is(err, client.ErrDenied)) {
			report(nil, err)
		}
		if errors.Is(err, client.ErrClosed) || sleep.For(ctx, retry.Fail()) != nil {
			return
		}
		f, err = client.Follow(ctx, r.st, dir+"/*")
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
		r.Update(files)
		report(files, err)
		if errors.Is(err, client.ErrClosed) || sleep.For(ctx, updatePause) != nil {
			return
		}
	}
}

// ActFor makes r act for the session id during d, because its owner runs no
// Reaper. If that session owns the oldest file, r watches all sessions.
func (r *Reaper) ActFor(id string, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.actsUntil[id]
	r.actsUntil[id] = time.Now().Add(d)
	if !known && id == r.oldest {
		r.updateWatches()
	}
}

// ActsFor reports whether r acts for the session id.
func (r *Reaper) ActsFor(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.actsUntil[id])
}

// updateWatches starts and stops goroutines to watch the right files. The caller
// holds r.mu.
func (r *Reaper) updateWatches() {
	want := make(map[fileVersion]bool)
	self := r.ownSession()
	r.oldest = ""
	watchesAll := false
	for _, f := range r.files {
		switch {
		case f.owner == "":
		case r.dead[f.fileVersion]:
			want[f.fileVersion] = true
		case r.oldest == "":
			r.oldest = f.owner
			watchesAll = f.owner == self || !r.actsUntil[f.owner].IsZero()
			want[f.fileVersion] = f.owner != self
		case watchesAll && f.owner != self:
			want[f.fileVersion] = true
		}
	}
	for v, cancel := range r.watched {
		if !want[v] {
			cancel()
			delete(r.watched, v)
			delete(r.dead, v)
		}
	}
	for v, wanted := range want {
		if wanted && r.watched[v] == nil {
			ctx, cancel := context.WithCancel(context.Background())
			r.watched[v] = cancel
			r.wg.Go(func() { r.watch(ctx, v) })
		}
	}
}

// watch waits until a file's session no longer exists and then deletes the file.
func (r *Reaper) watch(ctx context.Context, f fileVersion) {
	if session.AwaitDeath(ctx, r.st, SessionOf(f.path)) != nil {
		return
	}
	r.mu.Lock()
	if ctx.Err() == nil {
		r.dead[f] = true
		r.updateWatches() // another file is now the oldest with a live session
	}
	r.mu.Unlock()
	if sleep.For(ctx, closeGrace) != nil || r.delayRemoval != nil && r.delayRemoval(ctx, r.count) != nil {
		return
	}
	_, _ = removeDead(ctx, r.st, f.path)
}

func compareVersions(a, b fileVersion) int {
	return cmp.Or(cmp.Compare(a.rev, b.rev), cmp.Compare(a.path, b.path))
}

func (r *Reaper) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.files)
}

// Close stops all goroutines and waits for them.
func (r *Reaper) Close() {
	r.mu.Lock()
	for _, cancel := range r.watched {
		cancel()
	}
	clear(r.watched)
	r.files = nil
	r.mu.Unlock()
	r.wg.Wait()
}

// RemovalWindow is the period in which at most a third of the instances is removed
// because their sessions have expired.
const RemovalWindow = time.Minute

// RemovalLimiter delays the removal of instances if many of them die at the same time. Each
// program has its own, and all of them watch the oldest instance. If that instance
// dies too, a program may not count its removal by another one, and allow one more.
type RemovalLimiter struct {
	mu      sync.Mutex
	removed []time.Time // times of removals within RemovalWindow; guarded by mu
}

// Wait returns when another instance may be removed.
func (l *RemovalLimiter) Wait(ctx context.Context, instances func() int) error {
	for {
		pause := l.reserve(time.Now(), instances())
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
func (l *RemovalLimiter) reserve(now time.Time, instances int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.removed) > 0 && now.Sub(l.removed[0]) >= RemovalWindow {
		l.removed = l.removed[1:]
	}
	n := len(l.removed)
	if n > 0 && 3*(n+1) > instances+n {
		return RemovalWindow - now.Sub(l.removed[0])
	}
	l.removed = append(l.removed, now)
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
		return compareVersions(fileVersion{a.Path, a.Rev}, fileVersion{b.Path, b.Rev})
	})
}
