// Package cost counts the work of common operations, so that none grows unnoticed. Unlike
// times, counts don't depend on the machine. They include the client, the node and the
// network in memory. consensus/batching_test.go counts syncs and messages.
package cost

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// atMost fails the test if a count exceeds its limit. Each limit is a little above the
// count, which go test -v prints.
func atMost(t *testing.T, what string, count, limit float64) {
	t.Helper()
	t.Logf("%s: %.0f", what, count)
	if count > limit {
		t.Errorf("%s: %.1f, want at most %g", what, count, limit)
	}
}

func check[T any](_ T, err error) {
	if err != nil {
		panic(err)
	}
}

func TestAllocations(t *testing.T) {
	need.NoRace(t, "it changes the counts")
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, cluster *doozertest.Cluster) {
		ctx := t.Context()
		c := cluster.Client()
		value := make([]byte, 256)
		for i := range 100 {
			check(c.Set(ctx, fmt.Sprint("/dir/", i), value))
		}
		count := func(f func()) float64 { return testing.AllocsPerRun(200, f) }
		atMost(t, "allocations for a get", count(func() { check(c.Get(ctx, "/dir/1")) }), 50)
		atMost(t, "allocations for a list of 100 files", count(func() { check(c.List(ctx, "/dir")) }), 170)
		set := count(func() { check(c.Set(ctx, "/dir/1", value)) })
		atMost(t, "allocations for a set", set, 102)

		w := c.Watcher("/dir/*")
		defer w.Close()
		check(0, w.Start(ctx))
		watched := count(func() {
			check(c.Set(ctx, "/dir/1", value))
			check(w.Next(ctx))
		})
		atMost(t, "allocations for an event", watched-set, 37)
	})
}

// An idle program has a client, a watch and a session.
func TestIdleProgram(t *testing.T) {
	need.NoRace(t, "it changes the counts")
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, cluster *doozertest.Cluster) {
		usage := func() (goroutines, bytes float64) {
			synctest.Wait()
			runtime.GC()
			runtime.GC() // empties the pools
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			return float64(runtime.NumGoroutine()), float64(m.HeapAlloc)
		}
		const programs = 50
		goroutines, bytes := usage()
		for range programs {
			c := cluster.Client()
			w := c.Watcher("/config", client.Snapshot())
			defer w.Close()
			check(0, w.Start(t.Context()))
			s, err := session.Open(t.Context(), c)
			check(s, err)
			defer s.Close()
		}
		moreGoroutines, moreBytes := usage()
		atMost(t, "goroutines for a program", (moreGoroutines-goroutines)/programs, 25.5)
		atMost(t, "KiB of heap for a program", (moreBytes-bytes)/programs/1024, 230)
	})
}
