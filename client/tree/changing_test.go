package tree

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/client"
)

// manyFiles needs three pages of a walk.
const manyFiles = 2100

// withShortHistory runs fn with a node whose history has fewer revs than the batches of one page.
func withShortHistory(t *testing.T, fn func(t *testing.T, db *client.Client)) {
	t.Helper()
	OnNode(t, 4, fn)
}

// fillMany writes manyFiles files to dir in one transaction, and returns its rev.
func fillMany(t *testing.T, db *client.Client, dir, value string) int64 {
	t.Helper()
	var txn client.Txn
	for i := range manyFiles {
		txn.Do = append(txn.Do, client.SetOp(fmt.Sprintf("%s/%04d", dir, i), fmt.Append(nil, value, i)))
	}
	rev, err := db.Txn(t.Context(), txn)
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

// The batches of each operation push the rev of its reads out of the history.
func TestBatchesFillTheHistory(t *testing.T) {
	for _, row := range []struct {
		name string
		// changes gets the rev before /d was rewritten, and the current one.
		changes func(db *client.Client, old, now int64) changeSource
		d, e    string // the expected values, or "" for no files
	}{
		{"remove", func(db *client.Client, _, now int64) changeSource {
			return removeChanges(db, Side{"/d", now}, "", new(RemovedFiles))
		}, "", "other"},
		{"move", func(db *client.Client, _, now int64) changeSource { return moveChanges(db, Side{"/d", now}, "/e") }, "", "new"},
		{"copy", func(db *client.Client, _, now int64) changeSource {
			return copyChanges(db, Side{"/d", now}, Side{"/e", now}, new(0))
		}, "new", "new"},
		{"restore", func(db *client.Client, old, now int64) changeSource {
			return copyChanges(db, Side{"/d", old}, Side{"/d", now}, new(0))
		}, "old", "other"},
	} {
		t.Run(row.name, func(t *testing.T) {
			withShortHistory(t, func(t *testing.T, db *client.Client) {
				if row.name != "move" {
					fillMany(t, db, "/e", "other")
				}
				old := fillMany(t, db, "/d", "old")
				now := fillMany(t, db, "/d", "new")
				done, err := row.changes(db, old, now).inBatches(t.Context(), db, Operation{})
				if err != nil || done.Files != manyFiles {
					t.Fatalf("%+v, %v; want %d files", done, err, manyFiles)
				}
				for dir, value := range map[string]string{"/d": row.d, "/e": row.e} {
					want := map[string]string{}
					for i := 0; i < manyFiles && value != ""; i++ {
						want[fmt.Sprintf("/%04d", i)] = fmt.Sprint(value, i)
					}
					if got := values(t, db, dir); !maps.Equal(got, want) {
						t.Errorf("%s has %d files, want %d with the value %q", dir, len(got), len(want), value)
					}
				}
			})
		})
	}
}

// After its rev has left the history, a walk still leaves out new files, and a condition still
// fails for a changed one.
func TestWalkChangingAfterOtherWrites(t *testing.T) {
	withShortHistory(t, func(t *testing.T, db *client.Client) {
		ctx := t.Context()
		rev := fillMany(t, db, "/d", "")
		found := map[string]client.File{}
		for f, err := range walkChanging(ctx, db, "/d/**", rev) {
			if _, twice := found[f.Path]; err != nil || twice {
				t.Fatalf("%s: %v; yielded twice: %v", f.Path, err, twice)
			}
			found[f.Path] = f
			if len(found) == 1 {
				write(t, db, "/d/new", "")
				for range 10 {
					write(t, db, "/d/2000", "changed")
				}
			}
		}
		if _, ok := found["/d/new"]; ok || len(found) != manyFiles {
			t.Errorf("%d files, want %d; the new one: %v", len(found), manyFiles, ok)
		}
		_, err := db.Txn(ctx, client.Txn{If: []client.Cond{client.Unchanged("/d/2000", found["/d/2000"].Rev)}})
		if !errors.Is(err, client.ErrRevMismatch) {
			t.Errorf("the condition on the changed file: %v, want %v", err, client.ErrRevMismatch)
		}

		var first error
		for _, first = range walkChanging(ctx, db, "/d/**", rev) {
			break
		}
		if !errors.Is(first, client.ErrTooLate) {
			t.Errorf("a walk that begins too late: %v, want %v", first, client.ErrTooLate)
		}
	})
}

func TestReadAheadIsBounded(t *testing.T) {
	f := &client.File{Path: "/f"}
	read := 0
	endless := func(yield func(Difference, error) bool) {
		for read = 1; yield(Difference{A: f}, nil); {
			read++
		}
	}
	var seen []int
	for range readAhead(endless, 2*sizeOf(f)) {
		seen = append(seen, read)
		if len(seen) == 5 {
			break
		}
	}
	if want := []int{3, 3, 3, 4, 5}; !slices.Equal(seen, want) {
		t.Errorf("at each result, the source had yielded %v, want %v", seen, want)
	}
}
