package webui_test

import (
	"context"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot/webview"
	"github.com/doozer-store/doozer/store"
)

// The tests in this file check the conditions under which callers share the result of a view.

// hookedSource lets a test wrap the reading of a view.
type hookedSource struct {
	inspect.WebSource
	around func(view string, st webview.Store, read func(webview.Store))
}

func (s *hookedSource) View(ctx context.Context, st webview.Store, view, path string, rev int64, now time.Time) (result any, err error) {
	s.around(view, st, func(st webview.Store) { result, err = s.WebSource.View(ctx, st, view, path, rev, now) })
	return result, err
}

// recorder passes each path and glob that is read to note.
type recorder struct {
	webview.Store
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
	source := &hookedSource{}
	onSite(t, doozertest.Options{}, source, func(s site) {
		reads := map[string]int{}
		source.around = func(view string, st webview.Store, read func(webview.Store)) {
			read(recorder{st, func(glob string) {
				reads[view]++
				example := strings.NewReplacer("**", "a/b", "*", "a").Replace(glob)
				matches := func(declared string) bool {
					g, err := store.CompileGlob(declared)
					return err == nil && g.Match(example)
				}
				if !slices.ContainsFunc(source.Globs(view), matches) {
					s.t.Errorf("the view %s reads %s", view, glob)
				}
			}})
		}
		s.breakEverything("ours")
		for _, view := range allViews {
			s.get("", "/v1/view?name="+view)
		}
		if len(reads) != len(allViews) {
			s.t.Errorf("the reads of the views: %v", reads)
		}
	})
}

// A result that was read while a rule was wider for a moment is not shared.
func TestRuleChangesDuringAView(t *testing.T) {
	source := &hookedSource{}
	onSite(t, doozertest.Options{Keys: true}, source, func(s site) {
		const narrow = "read /ring/ours"
		s.breakEverything("payroll")
		s.allow("ann", narrow)
		s.allow("bob", narrow)
		source.around = func(_ string, st webview.Store, read func(webview.Store)) {
			s.allow("ann", "read /**")
			read(st)
			s.allow("ann", narrow)
		}
		if _, body := s.get("ann", "/v1/view?name=rings"); !strings.Contains(body, "payroll") {
			s.t.Fatalf("with the wide rule: %s", body)
		}
		source.around = func(_ string, st webview.Store, read func(webview.Store)) { read(st) }
		if _, body := s.get("bob", "/v1/view?name=rings"); strings.Contains(body, "payroll") {
			s.t.Errorf("another user has got %s", body)
		}
	})
}
