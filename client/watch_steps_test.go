package client

import (
	"fmt"
	"iter"
	"testing"
	"testing/synctest"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// stepText formats a step as one line, such as "5: /a@3 -/b@5".
func stepText(s Step) string {
	text := fmt.Sprintf("%d:", s.Rev)
	for _, ev := range s.Events {
		sign := ""
		if ev.Del {
			sign = "-"
		}
		text += fmt.Sprintf(" %s%s@%d", sign, ev.Path, ev.Rev)
	}
	return text
}

// A snapshot is one step, even if it is empty. So is each resync, and each rev that
// changes a matching file. After each step, the files must match the store at the
// step's rev.
func TestWatchSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1) // the store is at rev 1
		cl := c.open(t)
		set := func(paths ...string) {
			var ops []*doozerpb.Op
			for _, p := range paths {
				ops = append(ops, &doozerpb.Op{Path: p})
			}
			c.write(ops...)
		}
		next, stop := iter.Pull2(cl.WatchSteps(t.Context(), "/a/*", Snapshot()))
		defer stop()
		want := func(next func() (Step, error, bool), text string) {
			t.Helper()
			if s, err, ok := next(); err != nil || !ok || stepText(s) != text {
				t.Errorf("got %q, %v, want %q", stepText(s), err, text)
			}
		}
		want(next, "1:")
		set("/a/1", "/b/1", "/a/2")
		set("/b/2")
		set("/a/3")
		want(next, "2: /a/1@2 /a/2@2")
		want(next, "4: /a/3@4")
		c.nodes[0].resyncWatches()
		synctest.Wait()
		set("/b/3")
		want(next, "4:")
		c.write(&doozerpb.Op{Path: "/a/1", Del: true}, &doozerpb.Op{Path: "/a/2"})
		want(next, "6: -/a/1@6 /a/2@6")

		again, stopAgain := iter.Pull2(cl.WatchSteps(t.Context(), "/a/*", Snapshot()))
		defer stopAgain()
		want(again, "6: /a/2@6 /a/3@4")
		from, stopFrom := iter.Pull2(cl.WatchSteps(t.Context(), "/a/*", From(3)))
		defer stopFrom()
		want(from, "4: /a/3@4")
	})
}
