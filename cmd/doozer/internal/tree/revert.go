package tree

import (
	"context"

	"github.com/doozer-store/doozer/client"
)

// Moment is the state of a store at a rev. A Rev of 0 means the current state.
type Moment struct {
	DB  *client.Client
	Rev int64
}

// files returns the files that match glob, except those for which leave returns true.
func (m Moment) files(ctx context.Context, glob string, leave func(path string) bool) source {
	return source{files: func(yield func(client.File, error) bool) {
		for f, err := range m.DB.Walk(ctx, glob, client.AtRev(m.Rev)) {
			if err == nil && leave(f.Path) {
				continue
			}
			if !yield(f, err) || err != nil {
				return
			}
		}
	}}
}

// PlanRevert compares the earlier and the current state of the files that match
// glob. It skips paths for which leave returns true. The earlier state may be in
// another store. The values to write are held in memory.
func PlanRevert(ctx context.Context, glob string, was, now Moment, leave func(path string) bool) (Plan, error) {
	return plan(was.files(ctx, glob, leave), now.files(ctx, glob, leave))
}
