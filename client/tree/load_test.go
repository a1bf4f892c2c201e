package tree

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
)

// load sets the files /d/000 to /d/count to loaded, with a plan that expects none of them.
func load(t *testing.T, db *client.Client, policy OverwritePolicy, count int) (*Loader, error) {
	t.Helper()
	l := NewLoader(db, policy, "why")
	var p Plan
	for i := range count {
		f := client.File{Path: fmt.Sprintf("/d/%03d", i), Value: []byte(loaded)}
		p = append(p, Step{Path: f.Path, Wanted: &f})
	}
	return l, l.Write(t.Context(), p, func() {})
}

// loaded is a value of which a batch takes 32.
var loaded = strings.Repeat("x", 31<<10+500)

// The result depends on the existing files. A second run continues where the first
// one failed.
func TestLoad(t *testing.T) {
	tests := []struct {
		policy              OverwritePolicy
		written, same, kept int
		value               string // final value of the file that had another value
	}{
		{RefuseExisting, 191, 1, 0, "other"}, // six transactions; the seventh contains that file
		{KeepExisting, 298, 1, 1, "other"},
		{ReplaceExisting, 299, 1, 0, loaded},
	}
	for _, tt := range tests {
		onNode(t, func(t *testing.T, db *client.Client) {
			write(t, db, "/d/150", loaded)
			write(t, db, "/d/200", "other")
			l, err := load(t, db, tt.policy, 300)
			other, refused := errors.AsType[*OtherValueError](err)
			if refused != (tt.policy == RefuseExisting) || refused && other.Path != "/d/200" || !refused && err != nil {
				t.Errorf("%d: %v", tt.policy, err)
			}
			if l.Done.Files != tt.written || l.Same != tt.same || l.Kept != tt.kept {
				t.Errorf("%d: %+v, %d same, %d kept", tt.policy, l.Done, l.Same, l.Kept)
			}
			if f, err := db.Get(t.Context(), "/d/200"); err != nil || string(f.Value) != tt.value {
				t.Errorf("%d: %q, %v", tt.policy, f.Value, err)
			}
			if refused {
				write(t, db, "/d/200", loaded)
			}
			l, err = load(t, db, tt.policy, 300)
			if want := 300 - 2 - 191; refused && (err != nil || l.Done.Files != want) || !refused && (err != nil || l.Done.Files != 0) {
				t.Errorf("%d: second run: %+v, %v", tt.policy, l.Done, err)
			}
		})
	}
}

// A revert reports how many transactions it needs. It does not change a file that
// was written after the plan was made.
func TestRevert(t *testing.T) {
	onNode(t, func(t *testing.T, db *client.Client) {
		ctx := t.Context()
		fill(t, db, "/d", 200)
		write(t, db, "/x", "a file")
		was, err := db.Rev(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Remove(ctx, db, "/d", ""); err != nil {
			t.Fatal(err)
		}
		if _, err := db.Txn(ctx, client.Txn{Do: []client.Op{client.DelOp("/x"), client.SetOp("/x/y", []byte("a directory"))}}); err != nil {
			t.Fatal(err)
		}
		plan := func() Plan {
			t.Helper()
			now, err := db.Rev(ctx)
			if err != nil {
				t.Fatal(err)
			}
			r, err := PlanRevert(ctx, "/**", StateAt{DB: db, Rev: was}, StateAt{DB: db, Rev: now}, func(f client.File) bool { return f.Path == "/d/007" })
			if err != nil {
				t.Fatal(err)
			}
			return r
		}
		r := plan()
		if count, err := r.Transactions(ctx, db, Operation{Message: strings.Repeat("m", 6000)}); len(r) != 201 || count != 2 {
			t.Errorf("%d changes in %d transactions, %v", len(r), count, err)
		}
		write(t, db, "/d/150", "meanwhile")
		if done, err := r.Do(ctx, db, Operation{}); !errors.Is(err, client.ErrRevMismatch) || done.Files != 0 {
			t.Errorf("with a file written after the plan: %+v, %v", done, err)
		}
		r = plan()
		if done, err := r.Do(ctx, db, Operation{}); err != nil || done.Files != 201 {
			t.Errorf("second run: %+v, %v", done, err)
		}
		if f, err := db.Get(ctx, "/d/150"); err != nil || string(f.Value) != "value 150" {
			t.Errorf("%q, %v", f.Value, err)
		}
		if f, err := db.Get(ctx, "/x"); err != nil || string(f.Value) != "a file" {
			t.Errorf("%q, %v", f.Value, err)
		}
		if r := plan(); len(r) != 0 {
			t.Errorf("%d files remain", len(r))
		}
	})
}
