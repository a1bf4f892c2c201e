package matrix

import (
	"fmt"
	"io"
	"runtime"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/store"
)

// TestUndoAfterAWeek changes a setting once a day, among three million changes in the
// directories of locks, queues, counters and etcd's leases. With default flags, each day's
// value must remain readable, also over HTTP, and the memory must stay within the limit of the
// history.
func TestUndoAfterAWeek(t *testing.T) {
	need.Tier(t, need.Long)
	const days, programs, rounds = 7, 500, 123 // a round has 7 changes
	c := doozertest.Start(t, doozertest.Options{})
	db := c.Client()
	w := &world{t: t}
	var evenings []int64
	for day := range days {
		_, err := db.Set(t.Context(), "/app/day", fmt.Append(nil, day))
		w.must(err)
		var g errgroup.Group
		for p := range programs {
			g.Go(func() error { return keepBusy(t, db, p, rounds) })
		}
		w.must(g.Wait())
		rev, err := db.Rev(t.Context())
		w.must(err)
		evenings = append(evenings, rev)
	}

	for day, rev := range evenings {
		res, err := c.HTTPClient().Get(fmt.Sprintf("%s/v1/files/app/day?rev=%d", c.Leader().URL(), rev))
		w.must(err)
		values, err := io.ReadAll(res.Body)
		res.Body.Close()
		w.must(err)
		for f, err := range db.Walk(t.Context(), "/app/**", client.AtRev(rev)) {
			w.must(err)
			values = append(values, f.Value...)
		}
		if want := fmt.Sprintf("%d%[1]d", day); string(values) != want {
			t.Errorf("get and list at rev %d: %s, want %s", rev, values, want)
		}
	}
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	t.Logf("%d MiB of heap at rev %d", m.HeapAlloc>>20, evenings[days-1])
	if m.HeapAlloc > store.DefaultHistoryBytes {
		t.Errorf("the heap has %d bytes, want at most %d", m.HeapAlloc, store.DefaultHistoryBytes)
	}
}

// keepBusy makes the changes of a program that locks, works on a job, counts and holds a lease.
func keepBusy(t *testing.T, db *client.Client, program, rounds int) error {
	value := make([]byte, 100)
	for round := range rounds {
		id := fmt.Sprint(program, "-", round)
		for _, ops := range [][]client.Op{
			{client.SetOp("/lock/l/e/"+id, value)},
			{client.SetOp("/queue/q/ready/"+id, value)},
			{client.DelOp("/queue/q/ready/" + id)},
			{client.SetOp("/stats/count", value)},
			{client.SetOp("/etcd/"+id+"=", value), client.SetOp("/etcd-state/leased/1/"+id, value)},
			{client.DelOp("/etcd/" + id + "="), client.DelOp("/etcd-state/leased/1/" + id)},
			{client.DelOp("/lock/l/e/" + id)},
		} {
			if _, err := db.Txn(t.Context(), client.Txn{Do: ops}); err != nil {
				return err
			}
		}
	}
	return nil
}
