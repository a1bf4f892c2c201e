package rollout

import (
	"context"
	"path"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
)

// Omitted returns one file for each of dirs that has files in a subdirectory, since those are no
// variables. A subdirectory that is among dirs doesn't count. Omitted finds only what the caller may
// read.
func Omitted(ctx context.Context, st Store, dirs []string) ([]string, error) {
	if len(dirs) == 0 {
		return nil, nil
	}
	r := &reader{st: st}
	if err := r.readRights(ctx); err != nil {
		return nil, err
	}
	paths := make([]string, len(dirs))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelReads)
	for i, dir := range dirs {
		if !r.mayReadBelow(dir) {
			continue
		}
		g.Go(func() error {
			for f, err := range st.Walk(ctx, dir+"/*/**", client.NoValues()) {
				if err != nil || !slices.Contains(dirs, path.Dir(f.Path)) {
					paths[i] = f.Path
					return err
				}
			}
			return nil
		})
	}
	err := g.Wait()
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" }), err
}
