package etcd_test

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/doozer-store/doozer/doozertest"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/boot"
)

// watchFrom is like watch, from a revision on.
func (e *caller) watchFrom(dir string, rev int64) pb.Watch_WatchClient {
	e.Helper()
	w := must(e.Watch(e.ctx))
	create := &pb.WatchCreateRequest{Key: below(dir).Key, RangeEnd: below(dir).RangeEnd, StartRevision: rev}
	e.wants("Send", w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}), nil)
	if res := must(w.Recv()); res.Canceled {
		e.Fatalf("watch %s from %d: %v, want it to start", dir, rev, res)
	}
	return w
}

// wantsEvent checks the key of the next event of w. It skips progress notifications.
func (e *caller) wantsEvent(w pb.Watch_WatchClient, key string) {
	e.Helper()
	res := must(w.Recv())
	for len(res.Events) == 0 && !res.Canceled {
		res = must(w.Recv())
	}
	if res.Canceled || string(res.Events[0].Kv.Key) != key {
		e.Fatalf("Recv: %v, want an event of %s", res, key)
	}
}

// withDeadline returns a caller whose calls fail after a minute, instead of hanging.
func (e *caller) withDeadline() *caller {
	ctx, cancel := context.WithTimeout(e.ctx, time.Minute)
	e.Cleanup(cancel)
	limited := *e
	limited.ctx = ctx
	return &limited
}

// TestStreamForEachWatch uses watches as jetcd does.
func TestStreamForEachWatch(t *testing.T) {
	run(t, doozertest.Options{}, func(t *testing.T, _ *doozertest.Cluster, e *caller) {
		e = e.withDeadline()
		var w pb.Watch_WatchClient
		for range 2001 { // more than a connection to the client port may have
			w, _ = e.watch("/quiet")
		}
		cancel := &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}
		e.wants("Send", w.Send(&pb.WatchRequest{RequestUnion: cancel}), nil)
		e.wants("CloseSend", w.CloseSend(), nil)
		if res := must(w.Recv()); !res.Canceled {
			t.Errorf("Recv: %v, want the cancellation", res)
		}
		e.wants("Recv on a half-closed stream without watches", errOf(w.Recv()), io.EOF)

		w, _ = e.watch("/d")
		e.wants("CloseSend", w.CloseSend(), nil)
		e.mustPut("/d/a", "", 0)
		e.wantsEvent(w, "/d/a")
	})
}

// TestQuietWatch resumes a watch after a crash. Other keys have filled the history meanwhile.
func TestQuietWatch(t *testing.T) {
	const history = 100
	for _, level := range []int{2, 3} {
		o := doozertest.Options{Configure: func(c *boot.Config) {
			c.Level = level
			c.History = history
		}}
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			run(t, o, func(t *testing.T, c *doozertest.Cluster, e *caller) {
				fill := func() {
					for i := range 3 * history {
						e.mustPut(numbered("/other", i), "", 0)
						time.Sleep(40 * time.Millisecond)
					}
					time.Sleep(3 * time.Second)
				}
				w, created := e.watch("/d")
				time.Sleep(3 * time.Second)
				e.mustPut("/d/first", "", 0)
				if res := must(w.Recv()); len(res.Events) == 0 {
					t.Errorf("Recv before the history is full: %v, want only events", res)
				}
				fill()
				node := c.Nodes()[0]
				node.Crash()
				told := created.Header.Revision
				for res, err := w.Recv(); err == nil; res, err = w.Recv() {
					told = res.Header.Revision
				}
				node.Restart()
				node.WaitReady()
				e = dial(t, c, node, nil).withDeadline()
				e.mustPut("/d/brief", "", 0)
				e.wants("deleting /d/", e.deleteBelow("/d"), nil)
				e.wantsEvent(e.watchFrom("/d", told+1), "/d/brief")

				fill()
				if res := must(e.watchFrom("/d", told+1).Recv()); res.CompactRevision == 0 {
					t.Errorf("Recv after the history has dropped changes: %v, want a compaction", res)
				}
			})
		})
	}
}

func TestWatchWithoutMajority(t *testing.T) {
	run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster, e *caller) {
		e = e.withDeadline()
		e.mustPut("/d/before", "", 0)
		rev := e.get("/d/before").ModRevision
		c.Nodes()[0].Isolate()
		w := e.watchFrom("/d", rev)
		e.wantsEvent(w, "/d/before")
		progress := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
		e.wants("Send", w.Send(&pb.WatchRequest{RequestUnion: progress}), nil)
		if res := must(w.Recv()); res.Header.Revision < rev {
			t.Errorf("progress: %v, want at least %d", res, rev)
		}
		other := dial(t, c, c.Nodes()[1], nil)
		poll.Retry(t, "a put at the majority", func() error { return other.put("/d/during", "", 0) })
		current, _ := e.watch("/d")
		c.Heal()
		e.wantsEvent(w, "/d/during")
		e.wantsEvent(current, "/d/during")
	})
}
