package tree

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/doozer-store/doozer/client"
)

// changingFiles is like files, for a caller that changes them. See walkChanging.
func (s Side) changingFiles(ctx context.Context, db *client.Client) iter.Seq2[client.File, error] {
	return s.filesBy(ctx, db, func(glob string) iter.Seq2[client.File, error] { return walkChanging(ctx, db, glob, s.Rev) })
}

// walkChanging yields the files of glob at rev to a caller that replaces or deletes them, on the
// condition that they are unchanged.
//
// The caller's own changes may push rev out of the history. The walk then continues with the
// current files, without those that were created after rev. A file that has changed since
// then is yielded with rev, so the caller's condition fails as it would have before.
func walkChanging(ctx context.Context, db *client.Client, glob string, rev int64, opts ...client.ReadOption) iter.Seq2[client.File, error] {
	return func(yield func(client.File, error) bool) {
		last := "" // the last path that was yielded
		// walk reports whether it must be repeated. If it has yielded nothing, the
		// caller has not caused the error.
		walk := func(at int64) bool {
			before := last
			for f, err := range db.Walk(ctx, glob, append(slices.Clip(opts), client.AtRev(at))...) {
				if errors.Is(err, client.ErrTooLate) && last != before {
					return true
				}
				if err != nil {
					yield(f, err)
					return false
				}
				if f.Path <= last || f.Created > rev {
					continue
				}
				last = f.Path
				f.Rev = min(f.Rev, rev)
				if !yield(f, nil) {
					return false
				}
			}
			return false
		}
		for at := rev; walk(at); {
			at = 0 // the current rev
		}
	}
}
