package tree

import (
	"context"
	"errors"
	"path"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
)

// listedPerRead is about the number of files that a list yields for the cost of one Get.
const listedPerRead = 8

// Versions returns the files at st.Rev that have the given paths. A path that was missing or a
// directory has no entry. The caller needs neither the rights to other files nor their history.
func (st StateAt) Versions(ctx context.Context, paths []string) (map[string]*client.File, error) {
	byDir := map[string][]string{}
	for _, p := range paths {
		byDir[path.Dir(p)] = append(byDir[path.Dir(p)], p)
	}
	var mu sync.Mutex // guards files
	files := make(map[string]*client.File, len(paths))
	add := func(f client.File) error {
		mu.Lock()
		defer mu.Unlock()
		files[f.Path] = &f
		return st.ReserveFiles(&f)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxReads)
	for dir, paths := range byDir {
		if len(paths) >= maxReads && st.list(ctx, dir, paths, add) {
			continue
		}
		for _, p := range paths {
			g.Go(func() error {
				f, err := st.DB.Get(ctx, p, client.AtRev(st.Rev))
				switch {
				case err == nil:
					return add(f)
				case errors.Is(err, client.ErrNotExist), errors.Is(err, client.ErrIsDir):
					return nil
				}
				return err
			})
		}
	}
	err := g.Wait()
	return files, err
}

// list calls add with the files in dir that have one of the paths, and reports whether it has
// found all. It gives up after an error, or if single reads would be faster.
func (st StateAt) list(ctx context.Context, dir string, paths []string, add func(client.File) error) bool {
	wanted := make(map[string]bool, len(paths))
	for _, p := range paths {
		wanted[p] = true
	}
	left := listedPerRead * len(paths)
	for f, err := range st.DB.Walk(ctx, path.Join(dir, "*"), client.AtRev(st.Rev), client.Limit(left)) {
		if err == nil && wanted[f.Path] {
			err = add(f)
		}
		if err != nil {
			return false
		}
		left--
	}
	return left > 0
}
