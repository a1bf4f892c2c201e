package owned

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
)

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
