package tree

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/store"
)

// OnNode runs fn with a client of a new node, whose history has that many revs, or the default for
// 0. A node imports this package, so only an external test can start one: see node_test.go.
var OnNode func(t *testing.T, history int64, fn func(*testing.T, *client.Client))

// onNode is OnNode with the default history.
func onNode(t *testing.T, fn func(t *testing.T, db *client.Client)) {
	t.Helper()
	OnNode(t, 0, fn)
}

// write writes a file, and returns the rev.
func write(t *testing.T, db *client.Client, path, value string) int64 {
	t.Helper()
	rev, err := db.Set(t.Context(), path, []byte(value))
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

// fill writes count files to dir.
func fill(t *testing.T, db *client.Client, dir string, count int) {
	t.Helper()
	for i := range count {
		write(t, db, fmt.Sprintf("%s/%03d", dir, i), fmt.Sprint("value ", i))
	}
}

// paths returns the paths of the files that match glob.
func paths(t *testing.T, db *client.Client, glob string) (found []string) {
	t.Helper()
	for f, err := range db.Walk(context.Background(), glob) {
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, f.Path)
	}
	return found
}

// A removal in batches stops at a file that was written after the list was read. A
// second run completes it, in one transaction.
func TestRemove(t *testing.T) {
	onNode(t, func(t *testing.T, db *client.Client) {
		fill(t, db, "/d", 300)
		listed := write(t, db, "/dd", "stays")
		ctx := t.Context()
		b := newBatch(db, Operation{})
		b.batchLimit = 128 * (2*len("/d/000") + store.MaxName)
		var err error
		for i, path := range paths(t, db, "/d/**") {
			if i == 200 {
				write(t, db, path, "later")
			}
			if err = b.add(ctx, []client.Cond{client.Unchanged(path, listed)}, client.DelOp(path)); err != nil {
				break
			}
		}
		if remaining := len(paths(t, db, "/d/**")); !errors.Is(err, client.ErrRevMismatch) || b.done.Files != 128 || remaining != 172 {
			t.Errorf("with a changed file: %v, done %+v, %d files remain", err, b.done, remaining)
		}
		done, err := Remove(ctx, db, "/d", "")
		if err != nil || done.Files != 172 || !slices.Equal(done.Revs, Revs{listed + 3}) {
			t.Errorf("second run: %+v, %v", done, err)
		}
		if remaining := paths(t, db, "/d**"); !slices.Equal(remaining, []string{"/dd"}) {
			t.Errorf("remaining files: %q", remaining)
		}
	})
}

// values returns the values of the files below dir, by path relative to dir.
func values(t *testing.T, db *client.Client, dir string) map[string]string {
	t.Helper()
	found := map[string]string{}
	for f, err := range db.Walk(context.Background(), dir+"/**") {
		if err != nil {
			t.Fatal(err)
		}
		found[f.Path[len(dir):]] = string(f.Value)
	}
	return found
}

// An existing file stops a move before its first transaction.
func TestMove(t *testing.T) {
	onNode(t, func(t *testing.T, db *client.Client) {
		fill(t, db, "/d", 200)
		want := values(t, db, "/d")
		from := Side{Path: "/d", Rev: write(t, db, "/e/100", "in the way")}
		done, err := Move(t.Context(), db, from, "/e", "")
		exists, ok := errors.AsType[*ExistsError](err)
		if !ok || exists.Path != "/e/100" || done.Files != 0 {
			t.Errorf("with an existing file: %+v, %v", done, err)
		}
		if got := values(t, db, "/e")["/100"]; got != "in the way" {
			t.Errorf("the existing file was changed to %q", got)
		}
		if _, err := db.Del(t.Context(), "/e/100"); err != nil {
			t.Fatal(err)
		}
		if from.Rev, err = db.Rev(t.Context()); err != nil {
			t.Fatal(err)
		}
		done, err = Move(t.Context(), db, from, "/e", "")
		if err != nil || done.Files != 200 || !maps.Equal(values(t, db, "/e"), want) || len(values(t, db, "/d")) != 0 {
			t.Errorf("second run: %+v, %v; %d files", done, err, len(values(t, db, "/e")))
		}
	})
}

// Copying random directories must have the same result as copying maps with the
// same contents.
func TestCopy(t *testing.T) {
	seeds := uint64(20)
	if need.Quick() {
		seeds = 3
	}
	for seed := range seeds {
		onNode(t, func(t *testing.T, db *client.Client) {
			r := rand.New(rand.NewPCG(seed, 0))
			var rev int64
			for range 200 {
				dir := []string{"/a", "/b"}[r.IntN(2)]
				rev = write(t, db, fmt.Sprintf("%s/%c/%c", dir, 'a'+rune(r.IntN(9)), ' '+rune(r.IntN(9))), fmt.Sprint(r.IntN(3)))
			}
			a, b := values(t, db, "/a"), values(t, db, "/b")
			writes := 0
			for name, value := range a {
				if old, ok := b[name]; !ok || old != value {
					writes++
				}
				b[name] = value
			}
			done, err := Copy(t.Context(), db, Side{"/a", rev}, Side{"/b", rev}, "")
			if err != nil || done.Files != writes || !maps.Equal(values(t, db, "/b"), b) || !maps.Equal(values(t, db, "/a"), a) {
				t.Errorf("seed %d: %+v, %v, want %d writes", seed, done, err, writes)
			}
			done, err = Copy(t.Context(), db, Side{"/a", rev}, Side{"/b", rev + int64(len(done.Revs))}, "")
			if err != nil || done.Files != 0 {
				t.Errorf("seed %d, a second run: %+v, %v", seed, done, err)
			}
		})
	}
}

// Copy does not overwrite a file that was written after the comparison.
func TestCopyLate(t *testing.T) {
	onNode(t, func(t *testing.T, db *client.Client) {
		write(t, db, "/a", "old")
		compared := write(t, db, "/b", "older")
		write(t, db, "/b", "new")
		_, err := Copy(t.Context(), db, Side{"/a", compared}, Side{"/b", compared}, "")
		f, getErr := db.Get(t.Context(), "/b")
		if !errors.Is(err, client.ErrRevMismatch) || getErr != nil || string(f.Value) != "new" {
			t.Errorf("copy = %v; the file is %q, %v", err, f.Value, getErr)
		}
	})
}
