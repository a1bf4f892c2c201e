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

// maxReadAhead limits the memory in bytes for the files that a copy reads before its first batch.
// It reads further files as it goes, and fails if the history has dropped them by then.
const maxReadAhead = 32 << 20

// readAhead reads differences of up to limit bytes before it yields the first.
func readAhead(differences iter.Seq2[Difference, error], limit int64) iter.Seq2[Difference, error] {
	return func(yield func(Difference, error) bool) {
		var held []Difference
		flush := func() bool {
			for _, d := range held {
				if !yield(d, nil) {
					return false
				}
			}
			held = nil
			return true
		}
		var size int64
		for d, err := range differences {
			if err != nil {
				yield(d, err)
				return
			}
			held = append(held, d)
			size += sizeOf(d.A) + sizeOf(d.B)
			if size > limit && !flush() {
				return
			}
		}
		flush()
	}
}

// sizeOf returns about the memory of f, which may be nil.
func sizeOf(f *client.File) int64 {
	const overhead = 200
	if f == nil {
		return 0
	}
	return overhead + int64(len(f.Path)+len(f.Value))
}
