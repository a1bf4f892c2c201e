package webui_test

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
)

// proxy serves the node's web port through wrap, and returns the new URL.
func (w *world) proxy(wrap func(node http.Handler) http.Handler) string {
	target, err := url.Parse(w.url)
	if err != nil {
		w.t.Fatal(err)
	}
	node := httputil.NewSingleHostReverseProxy(target)
	node.ErrorLog = log.New(io.Discard, "", 0) // the browser cancels its watch
	s := httptest.NewServer(wrap(node))
	w.t.Cleanup(func() {
		w.open("about:blank")
		s.CloseClientConnections()
		s.Close()
	})
	return s.URL
}

// firstLoad checks that the first screen needs three round trips: the document, its
// script and style sheet, and four requests to the API. The proxy responds to none of
// the four until all have arrived, and to no other request.
func (w *world) firstLoad() {
	const mostBytes = 120_000
	var (
		mu      sync.Mutex // guards missing and files
		missing = []string{"/v1/status?", "/v1/list?dir=%2F&", "/v1/log?", "/v1/watch?"}
		files   []string
	)
	arrived := make(chan struct{})
	w.set("/first/load", "1")
	w.open(w.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			var release chan struct{} // never opens
			mu.Lock()
			i := slices.IndexFunc(missing, func(s string) bool { return strings.HasPrefix(r.URL.Path+"?"+r.URL.RawQuery, s) })
			if i >= 0 {
				release = arrived
				missing = slices.Delete(missing, i, i+1)
				if len(missing) == 0 {
					close(arrived)
				}
			}
			api := strings.HasPrefix(r.URL.Path, "/v1/")
			if !api && r.URL.Path != "/page/mark.svg" {
				files = append(files, r.URL.Path)
			}
			mu.Unlock()
			if api {
				select {
				case <-release:
				case <-r.Context().Done():
					return
				}
			}
			node.ServeHTTP(rw, r)
		})
	}))
	w.shows(".verdict", "The node is up")
	w.shows(".tree .row", "first")
	w.shows(".change", "/first/load")

	var size int
	err := w.eval("performance.getEntries().filter(e => e.transferSize && !e.name.includes('/v1/')).reduce((sum, e) => sum + e.transferSize, 0)", &size)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Logf("the page's files have %d bytes", size)
	mu.Lock()
	defer mu.Unlock()
	slices.Sort(files)
	if want := []string{"/", "/page/all.css", "/page/all.js"}; !slices.Equal(files, want) || size == 0 || size > mostBytes {
		w.t.Errorf("the browser loaded %v with %d bytes, want %v with at most %d", files, size, want, mostBytes)
	}
}

// prefix uses the page through a proxy that serves it below a path.
func (w *world) prefix() {
	w.set("/prefixed", "old")
	base := w.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if !strings.HasPrefix(r.URL.Path, "/ops/doozer/") {
				w.t.Errorf("request outside the prefix: %s", r.URL)
			}
			http.StripPrefix("/ops/doozer", node).ServeHTTP(rw, r)
		})
	}) + "/ops/doozer/"
	w.open(base + "#/prefixed?tab=edit")
	w.replaceText("new")
	w.save()
	w.shows(".pane pre", "new")
	w.click(".toast button", "Undo")
	w.shows(".pane pre", "old")
	w.click(".views a", "Nodes")
	w.shows(".ports a", "/metrics")
	w.until("[...document.querySelectorAll('a')].every(a => a.href.startsWith(" + quote(base) + "))")
}
