package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/doozertest"
)

// Three servers hold 300 entries. A fourth server joins, and another one drains and
// leaves. All entries remain available.
func TestCacheRing(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := doozertest.Start(t, doozertest.Options{}).Client()
	if _, err := ring.Create(ctx, c, name, &ring.File{}); err != nil {
		t.Fatal(err)
	}
	live, err := ring.Open(ctx, c, name, ring.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer live.Close()
	serving, stop := context.WithCancel(ctx)
	var servers sync.WaitGroup
	defer servers.Wait()
	defer stop()
	start := func(node string) {
		servers.Go(func() {
			if err := serve(serving, c, node, "127.0.0.1:0"); err != nil {
				t.Error(err)
			}
		})
		for live.Ring().Node(node) == nil {
			changed := live.Changed()
			if live.Ring().Node(node) != nil {
				break
			}
			select {
			case <-changed:
			case <-ctx.Done():
				t.Fatalf("%s is not in the ring: %v", node, live.Status())
			}
		}
	}
	change := func(fn func(*ring.File) error) {
		t.Helper()
		rev, err := ring.Edit(ctx, c, name, fn)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := live.Wait(ctx, rev); err != nil {
			t.Fatal(err)
		}
	}
	check := func(what string) {
		t.Helper()
		for i := range 300 {
			if value, err := get(ctx, live.Ring(), fmt.Sprint("key ", i)); err != nil || value != fmt.Sprint("value ", i) {
				t.Fatalf("%s: entry %d is %q, %v", what, i, value, err)
			}
		}
	}

	for _, node := range []string{"n1", "n2", "n3"} {
		start(node)
		change(func(f *ring.File) error { return f.Up(node) })
	}
	for i := range 300 {
		if err := put(ctx, live.Ring(), fmt.Sprint("key ", i), fmt.Sprint("value ", i)); err != nil {
			t.Fatal(err)
		}
	}
	check("three servers")
	start("n4")
	check("n4 joins")
	change(func(f *ring.File) error { return f.Up("n4") })
	check("n4 is up")
	change(func(f *ring.File) error { return f.Drain("n2") })
	check("n2 drains")
	change(func(f *ring.File) error { return f.Remove("n2") })
	check("n2 is gone")
	if _, err := get(ctx, live.Ring(), "no such key"); err != errMiss {
		t.Errorf("an entry that was never put: %v", err)
	}
}

// A server rejects a value that exceeds its size limit, and the client reports
// this.
func TestPutTooLarge(t *testing.T) {
	srv := httptest.NewServer(&cache{entries: make(map[string]string)})
	defer srv.Close()
	n := &ring.Node{Name: "n1", Addr: srv.Listener.Addr().String()}
	if _, err := ask(t.Context(), http.MethodPut, n, "key", strings.Repeat("x", 1<<20+1)); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Errorf("PUT: %v", err)
	}
	if _, err := ask(t.Context(), http.MethodGet, n, "key", ""); err != errMiss {
		t.Errorf("GET: %v", err)
	}
}
