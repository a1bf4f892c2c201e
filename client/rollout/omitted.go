package rollout

import (
	"context"
	"path"
	"slices"

	"github.com/doozer-store/doozer/client"
)

// Omitted returns one file for each of dirs that has files in a subdirectory, since those are no
// variables. A subdirectory that is among dirs doesn't count. Omitted finds only what the caller may
// read.
func Omitted(ctx context.Context, st Store, dirs []string) (paths []string, err error) {
	r := &reader{st: st}
	for _, dir := range dirs {
		ok, err := r.mayRead(ctx, dir)
		if err != nil {
			return paths, err
		}
		if !ok {
			continue
		}
		for f, err := range st.Walk(ctx, dir+"/*/**", client.NoValues()) {
			if err != nil {
				return paths, err
			}
			if !slices.Contains(dirs, path.Dir(f.Path)) {
				paths = append(paths, f.Path)
				break
			}
		}
	}
	return paths, nil
}
