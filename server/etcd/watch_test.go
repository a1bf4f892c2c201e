package etcd_test

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/doozer-store/doozer/doozertest"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/testutil/need"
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

// wantsEvent checks the key of the next event of w.
func (e *caller) wantsEvent(w pb.Watch_WatchClient, key string) {
	e.Helper()
	res := must(w.Recv())
	if len(res.Events) == 0 || string(res.Events[0].Kv.Key) != key {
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
	need.Slow(t)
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

// runWithHistory is like run, for a node with a short history. fill overflows that with keys that
// come and go, and whose names begin with prefix.
func runWithHistory(t *testing.T, f func(t *testing.T, c *doozertest.Cluster, e *caller, fill func(*caller, string))) {
	const history = 100
	o := doozertest.Options{Configure: func(c *boot.Config) {
		c.History = history
	}}
	fill := func(e *caller, prefix string) {
		for i := range history {
			key := fmt.Sprint(prefix, i)
			e.mustPut(key, "", 0)
			must(e.DeleteRange(e.ctx, &pb.DeleteRangeRequest{Key: []byte(key)}))
		}
		time.Sleep(3 * time.Second) // quiet watches advance
	}
	run(t, o, func(t *testing.T, c *doozertest.Cluster, e *caller) { f(t, c, e.withDeadline(), fill) })
}

// TestQuietWatch resumes a watch after a stop or a crash of its node. Other keys have filled the
// history meanwhile. Only a watch that would otherwise be lost may get a response without events.
func TestQuietWatch(t *testing.T) {
	need.Slow(t)
	for _, row := range []struct {
		name      string
		exists    bool // the directory of the watch has a key
		end       func(*doozertest.Node)
		responses int
	}{
		{"stop", true, (*doozertest.Node).Stop, 0},
		{"crash", true, (*doozertest.Node).Crash, 0},
		{"stop, no key", false, (*doozertest.Node).Stop, 1},
	} {
		t.Run(row.name, func(t *testing.T) {
			runWithHistory(t, func(t *testing.T, c *doozertest.Cluster, e *caller, fill func(*caller, string)) {
				if row.exists {
					e.mustPut("/d/first", "", 0)
				}
				w, created := e.watch("/d")
				fill(e, "/other")
				node := c.Nodes()[0]
				row.end(node)
				told := created.Header.Revision
				responses := 0
				for res, err := w.Recv(); err == nil; res, err = w.Recv() {
					told = res.Header.Revision
					responses++
				}
				if responses != row.responses {
					t.Errorf("the watch got %d responses, want %d", responses, row.responses)
				}
				node.Restart()
				node.WaitReady()
				e = dial(t, c, node, nil).withDeadline()
				e.mustPut("/d/brief", "", 0)
				e.wants("deleting /d/", e.deleteBelow("/d"), nil)
				e.wantsEvent(e.watchFrom("/d", told+1), "/d/brief")

				fill(e, "/d/")
				if res := must(e.watchFrom("/d", told+1).Recv()); res.CompactRevision == 0 {
					t.Errorf("Recv after the history has dropped changes: %v, want a compaction", res)
				}
			})
		})
	}
}

// TestReachOfRange reads the past of a quiet key and of its busy neighbors.
func TestReachOfRange(t *testing.T) {
	runWithHistory(t, func(t *testing.T, _ *doozertest.Cluster, e *caller, fill func(*caller, string)) {
		e.mustPut("/app/limit", "10", 0)
		rev := e.get("/app/limit").ModRevision
		e.mustPut("/app/limit", "9999", 0)
		fill(e, "/app/job")
		res := must(e.Range(e.ctx, &pb.RangeRequest{Key: []byte("/app/limit"), Revision: rev}))
		if len(res.Kvs) != 1 || string(res.Kvs[0].Value) != "10" {
			t.Errorf("the quiet key at %d: %v, want 10", rev, res.Kvs)
		}
		all := &pb.RangeRequest{Key: below("/app").Key, RangeEnd: below("/app").RangeEnd, Revision: rev}
		put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("/never")}}}
		get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: all}}
		e.wants("its directory", errOf(e.Txn(e.ctx, &pb.TxnRequest{Success: []*pb.RequestOp{put, get}})), rpctypes.ErrGRPCCompacted)
		if kv := e.get("/never"); kv != nil {
			t.Errorf("the failed transaction has written %v", kv)
		}

		first := must(e.watchFrom("/app", rev).Recv()).CompactRevision
		if res := must(e.watchFrom("/app", first).Recv()); len(res.Events) == 0 {
			t.Errorf("a watch from the compact revision %d: %v, want events", first, res)
		}
		must(e.Compact(e.ctx, &pb.CompactionRequest{Revision: rev + 1}))
		_, err := e.Range(e.ctx, &pb.RangeRequest{Key: []byte("/app/limit"), Revision: rev})
		e.wants("the quiet key after a compaction", err, rpctypes.ErrGRPCCompacted)
	})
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
