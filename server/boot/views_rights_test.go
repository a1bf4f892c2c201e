package boot_test

import (
	"context"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/store"
)

// The tests in this file check the conditions under which callers share the result of a view.

// recorder passes each path and glob that is read to note.
type recorder struct {
	inspect.Store
	note func(glob string)
}

func (r recorder) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	r.note(path)
	return r.Store.Get(ctx, path, opts...)
}

func (r recorder) Walk(ctx context.Context, glob string, opts ...client.ReadOption) iter.Seq2[client.File, error] {
	r.note(glob)
	return r.Store.Walk(ctx, glob, opts...)
}

func (r recorder) Log(ctx context.Context, glob string, opts ...client.LogOption) iter.Seq2[client.Event, error] {
	r.note(glob)
	return r.Store.Log(ctx, glob, opts...)
}

// All who may read the globs of a view share its result. So a view must read nothing else.
func TestViewsReadOnlyTheirGlobs(t *testing.T) {
	onSite(t, doozertest.Options{}, func(s site) {
		s.breakEverything("ours")
		for _, query := range allViews {
			view, subject, _ := strings.Cut(query, "&path=")
			reads := 0
			st := recorder{s.db, func(glob string) {
				reads++
				example := strings.NewReplacer("**", "a/b", "*", "a").Replace(glob)
				matches := func(declared string) bool {
					g, err := store.CompileGlob(declared)
					return err == nil && g.Match(example)
				}
				if !slices.ContainsFunc(inspect.ViewGlobs(view), matches) {
					s.t.Errorf("the view %s reads %s", view, glob)
				}
			}}
			ps, err := inspect.At(s.t.Context(), st, 0, time.Now())
			if err != nil {
				s.t.Fatal(err)
			}
			if _, err := ps.View(s.t.Context(), view, inspect.Query{Subject: subject}); err != nil {
				s.t.Fatal(err)
			}
			if reads == 0 {
				s.t.Errorf("the view %s reads nothing", view)
			}
		}
	})
}

// afterWalk calls done after each Walk.
type afterWalk struct {
	inspect.Store
	done func()
}

func (a afterWalk) Walk(ctx context.Context, glob string, opts ...client.ReadOption) iter.Seq2[client.File, error] {
	return func(yield func(client.File, error) bool) {
		defer a.done()
		a.Store.Walk(ctx, glob, opts...)(yield)
	}
}

// A result that was read while a rule was wider for a moment is not shared.
func TestRuleChangesDuringAView(t *testing.T) {
	const narrow = "read /ring/ours"
	var widened atomic.Pointer[site] // where the next read has the wide rule
	o := wrapReads(doozertest.Options{Keys: true}, func(st inspect.Store) inspect.Store {
		s := widened.Swap(nil)
		if s == nil {
			return st
		}
		s.allow("ann", "read /**")
		return afterWalk{st, func() { s.allow("ann", narrow) }}
	})
	onSite(t, o, func(s site) {
		s.breakEverything("payroll")
		s.allow("ann", narrow)
		s.allow("bob", narrow)
		widened.Store(&s)
		if _, body := s.get("ann", "/v1/view?name=rings"); !strings.Contains(body, "payroll") {
			s.t.Fatalf("with the wide rule: %s", body)
		}
		if _, body := s.get("bob", "/v1/view?name=rings"); strings.Contains(body, "payroll") {
			s.t.Errorf("another user has got %s", body)
		}
	})
}
