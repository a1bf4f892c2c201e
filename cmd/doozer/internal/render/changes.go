package render

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// awaitChange waits until a file that ex has read changes. If limit is not 0, it
// waits at most that long.
func (ex *execution) awaitChange(limit time.Duration) error {
	ctx, cancel := context.WithCancel(ex.ctx)
	defer cancel()
	if limit > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, limit)
		defer stop()
	}
	waits := ex.waits(ctx)
	var wg sync.WaitGroup
	errs := make([]error, len(waits))
	for i, wait := range waits {
		wg.Go(func() {
			defer cancel()
			err := wait()
			if ctx.Err() == nil && !errors.Is(err, client.ErrTooLate) && !cli.IsUnreachable(err) {
				errs[i] = err
			}
		})
	}
	if len(waits) == 0 {
		<-ctx.Done() // the template reads no files, so its result never changes
	}
	wg.Wait()
	return errors.Join(errs...)
}

// waits returns a function for each watch that ex needs. Each returns after a change.
func (ex *execution) waits(ctx context.Context) (waits []func() error) {
	isUsed := ex.usedLists()
	listed := map[string]bool{}
	for _, files := range ex.dependencies {
		path := files.Globs[0]
		glob := ex.reader.files[path].glob
		switch {
		case ex.hasReadDirOf(path), listed[glob]:
		case isUsed[glob] && len(files.Globs) == 1:
			listed[glob] = true
			waits = append(waits, func() error { return ex.awaitListed(ctx, glob) })
		default:
			waits = append(waits, func() error {
				_, err := files.Wait(ctx, ex.db, ex.rev+1)
				return err
			})
		}
	}
	return waits
}

// usedLists returns the globs of the lists that are worth one watch. That also receives the changes
// of files that ex has not read, so ex must have read many files, and most of the bytes.
func (ex *execution) usedLists() map[string]bool {
	paths, surplus := map[string]int{}, map[string]int{}
	for path, f := range ex.reader.files {
		size := len(path) + len(f.value)
		if ex.isDependency[path] {
			paths[f.glob]++
			surplus[f.glob] += size
		} else {
			surplus[f.glob] -= size
		}
	}
	used := map[string]bool{}
	for glob, n := range paths {
		used[glob] = glob != "" && n >= minWatched && surplus[glob] > 0
	}
	return used
}

// hasReadDirOf reports whether the result depends on all files below a parent of path.
func (ex *execution) hasReadDirOf(path string) bool {
	for i := range len(path) {
		if path[i] == '/' && !strings.HasPrefix(path[i:], "/**") && ex.isDependency[path[:i]+"/**"] {
			return true
		}
	}
	return false
}

// awaitListed waits until one of the paths changes that ex has read from the list of glob.
func (ex *execution) awaitListed(ctx context.Context, glob string) error {
	for ev, err := range ex.db.Watch(ctx, glob, client.From(ex.rev+1), client.NoResync()) {
		if errors.Is(err, client.ErrDenied) {
			break // the next execution finds out whether it may still read the single files
		}
		if err != nil || ex.isDependency[ev.Path] {
			return err
		}
	}
	return nil
}
