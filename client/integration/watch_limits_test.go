package integration

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

func TestMoreSnapshotsThanStreams(t *testing.T) {
	need.Slow(t)
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		start := func(glob string) *client.Watcher {
			w := db.Watcher(glob, client.Snapshot())
			t.Cleanup(func() { w.Close() })
			if err := w.Start(ctx); err != nil {
				t.Fatalf("Start = %v, want success", err)
			}
			return w
		}
		expect := func(w *client.Watcher, revs []int64) {
			for _, rev := range revs {
				if ev, err := w.Next(ctx); err != nil || ev.Rev != rev {
					t.Fatalf("Next = rev %d, %v, want rev %d", ev.Rev, err, rev)
				}
			}
		}

		first := mustWrite(t, db, "/a", nil)
		var all []*client.Watcher
		for range 2100 {
			all = append(all, start("/a"))
		}
		second := mustWrite(t, db, "/a", nil)
		for _, w := range all {
			expect(w, []int64{first, second})
		}

		// This snapshot overflows its queue in the shared set.
		var revs []int64
		for i := range 8 {
			revs = append(revs, mustWrite(t, db, fmt.Sprint("/big/", i), make([]byte, mebibyte)))
		}
		w := start("/big/*")
		synctest.Wait()
		expect(w, revs)
	})
}

func TestNextWithEndedContext(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		const timeout = 10 * time.Millisecond
		db := c.Client()
		w := db.Watcher("/a")
		defer w.Close()
		timeOut := func(state string) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			start := time.Now()
			for range 3 {
				_, err := w.Next(ctx)
				if took := time.Since(start); !errors.Is(err, context.DeadlineExceeded) || took != timeout {
					t.Fatalf("Next of a watch that %s = %v after %v, want a timeout after %v", state, err, took, timeout)
				}
			}
		}
		c.CutClients()
		timeOut("starts")
		c.Heal()
		timeOut("has started")
		c.Nodes()[0].Crash()
		timeOut("has no node")
		c.Nodes()[0].Restart()
		rev := mustWrite(t, db, "/a", nil)
		if ev, err := w.Next(t.Context()); err != nil || ev.Rev != rev {
			t.Errorf("Next with a new context = rev %d, %v, want rev %d", ev.Rev, err, rev)
		}
	})
}
