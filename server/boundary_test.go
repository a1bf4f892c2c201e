package server

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// All events of a rev are sent in one message, even if it exceeds MessageBytes.
// This applies to events from the queue and from the history.
func TestARevIsNeverSplit(t *testing.T) {
	for name, limits := range map[string]quota.Limits{
		"from the queue":  {MessageBytes: 100},
		"from the window": {MessageBytes: 100, WatchEvents: 1, State: state.Limits{Visits: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t, limits)
			req := &doozerpb.WatchRequest{Glob: "/**"}
			d := runDirect(t, n, req)
			rec := newRecording(t, n, req)
			rec.record(d.next())
			var rev int64
			for i := range 20 {
				cmd := store.Command{Kind: store.Write, Author: "s"}
				for k := range 7 {
					cmd.Ops = append(cmd.Ops, store.Op{Path: fmt.Sprintf("/%d", k), Value: []byte(strings.Repeat("v", 10+i))})
				}
				rev = n.apply(t, cmd).Rev
			}
			rec.until(rev, d.next)
			rec.sameTree(rev)
			if rec.messages < 20 {
				t.Errorf("only %d messages, so the test proves nothing", rec.messages)
			}
		})
	}
}

// Events that are published while a watch reads the history reach it twice: from
// the history and from its queue. The watch must deliver them once. The test writes
// while the watch sends.
func TestQueueAndWindowOverlap(t *testing.T) {
	n := start(t, quota.Limits{MessageBytes: 1, WatchEvents: 4})
	req := &doozerpb.WatchRequest{Glob: "/**"}
	rec := newRecording(t, n, req)
	sent := 0
	var delivered, meanwhile atomic.Int64
	var sending sync.Mutex // held by the test while it overflows the queue
	d := runDirect(t, n, req)
	receive := func(m *doozerpb.WatchResponse) {
		sending.Lock()
		defer sending.Unlock()
		rec.record(m)
		sent++
		if sent%10 == 3 { // the queue receives events again by now
			for range 3 {
				n.set(t, "/b", fmt.Sprint(sent))
				meanwhile.Add(1)
			}
		}
		delivered.Store(max(rec.mark, rec.sent))
	}
	go func() { // returns when the watch ends with the test
		for m := d.next(); m != nil; m = d.next() {
			receive(m)
		}
	}()
	// A round causes no overflow if the watch is still reading the history.
	for meanwhile.Load() < 10 || n.metrics.watches.Lags.Load() < 5 {
		sending.Lock()
		for range 10 { // more than the capacity of the queue
			n.set(t, "/a", "v")
		}
		sending.Unlock()
		poll.Until(t, "the events", func() bool { return delivered.Load() == n.machine.Rev() })
	}
	sending.Lock()
	defer sending.Unlock()
	rec.reliable()
}
