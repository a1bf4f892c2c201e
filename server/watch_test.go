package server

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// recording checks the messages of a watch against the protocol's rules as they
// arrive. It also builds the tree that results from them.
type recording struct {
	t    testing.TB
	n    *node
	glob *store.Glob
	what string

	start    int64 // rev of the first message
	sent     int64 // highest rev of an EVENTS message
	mark     int64 // all changes up to it were delivered
	snapshot bool  // SNAPSHOT messages are allowed
	resyncs  int
	messages int
	events   []*doozerpb.Event // since the last snapshot
	tree     map[string]string
}

func newRecording(t testing.TB, n *node, req *doozerpb.WatchRequest) *recording {
	t.Helper()
	g, err := store.CompileGlob(req.Glob)
	if err != nil {
		t.Fatal(err)
	}
	return &recording{t: t, n: n, glob: g, what: fmt.Sprint(req), tree: map[string]string{}, snapshot: req.Snapshot}
}

func (r *recording) errorf(format string, args ...any) {
	r.t.Helper()
	r.t.Errorf("watch %s, message %d: %s", r.what, r.messages, fmt.Sprintf(format, args...))
}

// record checks m against all previous messages.
func (r *recording) record(m *doozerpb.WatchResponse) {
	r.t.Helper()
	r.messages++
	if m.Header.GetNode() != 1 {
		r.errorf("header %v", m.Header)
	}
	if r.messages == 1 {
		if m.Kind != doozerpb.WatchResponse_PROGRESS {
			r.errorf("the first message is %v", m)
		}
		r.start, r.mark, r.sent = m.Rev, m.Rev, m.Rev
		return
	}
	for _, e := range m.Events {
		if !r.glob.Match(e.Path) {
			r.errorf("%s does not match", e.Path)
		}
	}
	switch m.Kind {
	case doozerpb.WatchResponse_RESYNC:
		r.resyncs++
		r.snapshot = true
		clear(r.tree)
		r.events = nil
		if m.Rev < r.sent || m.Rev < r.mark {
			r.errorf("resync at %d, after %d", m.Rev, r.sent)
		}
		r.mark, r.sent = m.Rev, m.Rev
	case doozerpb.WatchResponse_SNAPSHOT:
		if !r.snapshot {
			r.errorf("an unexpected snapshot")
		}
		for _, e := range m.Events {
			if e.Rev > m.Rev || m.Rev != r.mark {
				r.errorf("the snapshot at %d has an event of rev %d; it began at %d", m.Rev, e.Rev, r.mark)
			}
			r.tree[e.Path] = string(e.Value)
		}
	case doozerpb.WatchResponse_SNAPSHOT_END:
		r.snapshot = false
		r.start, r.mark, r.sent = m.Rev, m.Rev, m.Rev
	case doozerpb.WatchResponse_PROGRESS:
		if m.Rev < r.mark {
			r.errorf("progress goes back from %d to %d", r.mark, m.Rev)
		}
		r.mark = max(r.mark, m.Rev)
	case doozerpb.WatchResponse_EVENTS:
		r.recordEvents(m)
	}
}

func (r *recording) recordEvents(m *doozerpb.WatchResponse) {
	r.t.Helper()
	if len(m.Events) == 0 || m.Rev != m.Events[len(m.Events)-1].Rev || r.snapshot {
		r.errorf("unexpected EVENTS: %v", m)
	}
	last := r.sent // a rev is never split, so this message must begin after it
	for _, e := range m.Events {
		switch {
		case e.Rev <= r.sent || e.Rev < last:
			r.errorf("rev %d after %d", e.Rev, max(r.sent, last))
		case e.Rev <= r.mark:
			r.errorf("rev %d after progress %d", e.Rev, r.mark)
		}
		last = e.Rev
		if e.Kind == doozerpb.Event_DEL {
			delete(r.tree, e.Path)
		} else {
			r.tree[e.Path] = string(e.Value)
		}
		r.events = append(r.events, e)
	}
	r.sent = m.Rev
}

// until records messages from next until all changes up to rev were delivered.
func (r *recording) until(rev int64, next func() *doozerpb.WatchResponse) {
	r.t.Helper()
	for r.messages == 0 || r.snapshot || max(r.mark, r.sent) < rev {
		m := next()
		if m == nil {
			r.t.Fatalf("watch %s ended at %d, before %d", r.what, max(r.mark, r.sent), rev)
		}
		r.record(m)
	}
	r.reliable()
}

// reliable compares the received events with the store's, since the start of the
// watch or its last snapshot.
func (r *recording) reliable() {
	r.t.Helper()
	var want []string
	r.n.machine.View(func(st *store.Store) {
		_, err := st.Events(r.glob, &store.Span{From: r.start + 1, To: max(r.mark, r.sent)}, func(e *store.Event) bool {
			want = append(want, key(wire.EventOf(e, true)))
			return true
		})
		if err != nil && err.Code != store.TooLate && r.start < max(r.mark, r.sent) {
			r.errorf("%v", err)
		}
		if err != nil {
			want = nil
		}
	})
	if want == nil {
		return
	}
	var got []string
	for _, e := range r.events {
		got = append(got, key(e))
	}
	if !slices.Equal(got, want) {
		r.errorf("%d events, the store has %d after %d", len(got), len(want), r.start)
	}
}

func key(e *doozerpb.Event) string {
	return fmt.Sprint(e.Rev, e.Kind, e.Path, len(e.Value), e.Time, e.Author)
}

// sameTree compares the tree with the store's at rev. All changes up to rev must
// have been delivered.
func (r *recording) sameTree(rev int64) {
	r.t.Helper()
	want := map[string]string{}
	r.n.machine.View(func(st *store.Store) {
		if _, err := st.Find(r.glob, &store.Scan{Rev: rev}, func(e *store.Event) bool {
			want[e.Path()] = string(e.Value())
			return true
		}); err != nil {
			r.errorf("%v", err)
		}
	})
	if !maps.Equal(r.tree, want) {
		r.errorf("the tree has %d files, the store %d at %d", len(r.tree), len(want), rev)
	}
}

// directWatch is a watch without a network. Each message blocks until the test receives
// it, so the test controls how slow the watch is.
type directWatch struct {
	msgs chan *doozerpb.WatchResponse
	end  chan *doozerpb.Error // the result of the watch
}

func runDirect(t testing.TB, n *node, req *doozerpb.WatchRequest) *directWatch {
	d := &directWatch{msgs: make(chan *doozerpb.WatchResponse), end: make(chan *doozerpb.Error, 1)}
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	var done sync.WaitGroup
	done.Go(func() {
		_, e := codeOf(n.Watch(req, &inProcessStream[doozerpb.WatchResponse]{ctx: ctx, send: func(m *doozerpb.WatchResponse) error {
			select {
			case d.msgs <- m:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}}))
		d.end <- e
		close(d.msgs)
	})
	t.Cleanup(func() {
		cancel()
		done.Wait()
	})
	return d
}

func (d *directWatch) next() *doozerpb.WatchResponse { return <-d.msgs }

// randomWrites applies count random commands to a small tree: sets, deletes and
// transactions. It returns the last rev.
func (n *node) randomWrites(t testing.TB, rng *rand.Rand, count int) int64 {
	t.Helper()
	rev := n.machine.Rev()
	for range count {
		cmd := store.Command{Kind: store.Write, Author: "s"}
		for i := range 1 + rng.IntN(3)*rng.IntN(2) {
			cmd.Ops = append(cmd.Ops, store.Op{
				Path:  fmt.Sprintf("/%c/%d", 'a'+rune(i), rng.IntN(8)),
				Value: []byte(strings.Repeat("v", rng.IntN(40))),
				Del:   rng.IntN(4) == 0,
			})
		}
		if r := n.apply(t, cmd); r.Err == nil {
			rev = r.Rev
		}
	}
	return rev
}

// tinyLimits returns limits that make queues overflow constantly.
func tinyLimits() quota.Limits {
	return quota.Limits{WatchEvents: 4, WatchBytes: 400, PageEntries: 5, State: state.Limits{Visits: 3}, MessageBytes: 150, MinWatchProgress: time.Millisecond}
}

// TestWatchRules checks the messages of various watches over gRPC while the tree
// changes.
func TestWatchRules(t *testing.T) {
	for name, limits := range map[string]quota.Limits{"wide": {MinWatchProgress: time.Millisecond}, "tiny": tinyLimits()} {
		t.Run(name, func(t *testing.T) {
			n := start(t, limits)
			rng := rand.New(rand.NewPCG(1, 2))
			n.randomWrites(t, rng, 100)
			var watches sync.WaitGroup
			const last = int64(1000)
			var heard atomic.Int64 // progress of the first watch
			for i, req := range []*doozerpb.WatchRequest{
				{Glob: "/**"}, {Glob: "/a/*"}, {Glob: "/b/3"}, {Glob: "/none"},
				{Glob: "/**", From: 1}, {Glob: "/a/*", From: 50}, {Glob: "/**", From: 300},
				{Glob: "/**", Snapshot: true}, {Glob: "/a/*", Snapshot: true}, {Glob: "/c/?", Snapshot: true, Local: true},
			} {
				req.ProgressMs = 1
				st, err := n.client.Watch(testContext(t), req)
				if err != nil {
					t.Fatal(err)
				}
				rec := newRecording(t, n, req)
				watches.Go(func() {
					if i == 0 {
						defer heard.Store(math.MaxInt64)
					}
					for rec.messages == 0 || rec.snapshot || max(rec.mark, rec.sent) < last {
						m, err := st.Recv()
						if err != nil {
							rec.errorf("%v", err)
							return
						}
						rec.record(m)
						if i == 0 {
							heard.Store(max(rec.mark, rec.sent))
						}
					}
					rec.reliable()
					if req.Snapshot || req.From == 1 {
						rec.sameTree(max(rec.mark, rec.sent))
					}
				})
			}
			for n.machine.Rev() < last {
				rev := n.randomWrites(t, rng, 10)
				// Let the first watch keep up, so that its events come from the
				// queue and not from the history.
				for name == "wide" && heard.Load() < rev {
					time.Sleep(time.Millisecond)
				}
			}
			watches.Wait()
		})
	}
}

// A watch can begin at every rev in the history and at future revs.
func TestWatchResumable(t *testing.T) {
	n := start(t, tinyLimits())
	rng := rand.New(rand.NewPCG(3, 4))
	rev := n.randomWrites(t, rng, 60)
	for from := int64(1); from <= rev+100; from += 7 {
		req := &doozerpb.WatchRequest{Glob: "/**", From: from}
		d := runDirect(t, n, req)
		rec := newRecording(t, n, req)
		if from <= rev {
			rec.until(rev, d.next)
		} else {
			rec.record(d.next())
		}
		if rec.start != from-1 {
			t.Errorf("from %d starts after %d", from, rec.start)
		}
	}
}

func TestWatchFuture(t *testing.T) {
	n := start(t, quota.Limits{})
	n.set(t, "/a", "1")
	req := &doozerpb.WatchRequest{Glob: "/*", From: 4}
	d := runDirect(t, n, req)
	rec := newRecording(t, n, req)
	rec.record(d.next())
	for i := range 5 {
		n.set(t, "/a", fmt.Sprint(i))
	}
	rec.until(6, d.next)
	if len(rec.events) != 3 || rec.events[0].Rev != 4 {
		t.Errorf("got %v", rec.events)
	}
}

// A watch that pauses for a long time and then reads everything misses nothing.
func TestWatchSlow(t *testing.T) {
	n := start(t, tinyLimits())
	rng := rand.New(rand.NewPCG(5, 6))
	req := &doozerpb.WatchRequest{Glob: "/**"}
	d := runDirect(t, n, req)
	rec := newRecording(t, n, req)
	rec.record(d.next())
	var rev int64
	for range 20 {
		rev = n.randomWrites(t, rng, 1+rng.IntN(60))
		for range rng.IntN(4) {
			if max(rec.mark, rec.sent) < rev-3 {
				rec.record(d.next())
			}
		}
	}
	rev = n.set(t, "/a/end", "")
	rec.until(rev, d.next)
	if n.metrics.watches.Lags.Load() == 0 {
		t.Error("no queue has overflowed, so the test proves nothing")
	}
}

// A watch whose next events are no longer in the history starts over with a
// snapshot, repeatedly if necessary. It ends with the correct tree.
func TestWatchResync(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		n := start(t, tinyLimits())
		n.configure(t, store.Config{History: 10})
		rng := rand.New(rand.NewPCG(7, 8))
		n.randomWrites(t, rng, 50)
		req := &doozerpb.WatchRequest{Glob: "/**", Snapshot: snapshot}
		d := runDirect(t, n, req)
		rec := newRecording(t, n, req)
		rec.record(d.next())
		for range 30 {
			n.randomWrites(t, rng, 30) // more than the length of the history
			rec.record(d.next())
		}
		rev := n.set(t, "/a/end", "")
		rec.until(rev, d.next)
		if rec.resyncs == 0 || n.metrics.watches.Resyncs.Load() == 0 {
			t.Fatal("no resync, so the test proves nothing")
		}
		rec.sameTree(rev)
	}
}

// A watch from a rev below the history resyncs immediately, or fails with TOO_LATE
// if NoResync is set.
func TestWatchBelowTheWindow(t *testing.T) {
	n := start(t, quota.Limits{})
	n.configure(t, store.Config{History: 5})
	for i := range 20 {
		n.set(t, "/a", fmt.Sprint(i))
	}
	req := &doozerpb.WatchRequest{Glob: "/**", From: 15}
	d := runDirect(t, n, req)
	rec := newRecording(t, n, req)
	rec.until(20, d.next)
	if rec.resyncs != 1 {
		t.Errorf("%d resyncs", rec.resyncs)
	}
	rec.sameTree(20)

	req = &doozerpb.WatchRequest{Glob: "/**", From: 16} // the first one in the history
	d = runDirect(t, n, req)
	rec = newRecording(t, n, req)
	rec.until(20, d.next)
	if rec.resyncs != 0 || len(rec.events) != 5 {
		t.Errorf("%d resyncs, %d events", rec.resyncs, len(rec.events))
	}

	d = runDirect(t, n, &doozerpb.WatchRequest{Glob: "/**", From: 15, NoResync: true})
	d.next()
	if m := d.next(); m != nil {
		t.Fatalf("got %v", m)
	}
	if e := <-d.end; e.GetCode() != doozerpb.Code_TOO_LATE || e.Rev != 15 {
		t.Errorf("ended with %v", e)
	}
}

// A watch that doesn't read has a bounded queue and doesn't block writes.
func TestWatchStalled(t *testing.T) {
	for name, limits := range map[string]quota.Limits{
		"by bytes":  {WatchBytes: 64 << 10, WatchEvents: 1 << 20},
		"by events": {WatchEvents: 50},
		"in all":    {HubBytes: 100 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t, limits)
			var all []*directWatch
			for range 10 {
				d := runDirect(t, n, &doozerpb.WatchRequest{Glob: "/**"})
				d.next()
				all = append(all, d)
			}
			var most int64
			value := strings.Repeat("v", 1000)
			var rev int64
			for range 500 {
				rev = n.set(t, "/a", value)
				most = max(most, n.hub.Queued())
			}
			bound := int64(10 * 64 << 10)
			if name == "in all" {
				bound = 100 << 10
			}
			if most == 0 || most > bound {
				t.Errorf("the queues held up to %d bytes, bound %d", most, bound)
			}
			for _, d := range all {
				for m := d.next(); m.Rev < rev; m = d.next() {
				}
			}
			// Events that a watch has already read from the history can remain in
			// its queue until its next wake-up.
			poll.Until(t, "the queues to be empty", func() bool { return n.hub.Queued() == 0 })
		})
	}
}

// Clients that don't read use a bounded amount of memory, however many events there
// are.
func TestStalledClientsMemory(t *testing.T) {
	n := start(t, quota.Limits{WatchBytes: 64 << 10, MessageBytes: 64 << 10, Window: 64 << 10})
	n.configure(t, store.Config{History: 10})
	value := strings.Repeat("v", 10_000)
	n.set(t, "/a", value)
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // the second run empties the sync.Pools
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	const stalled = 20
	for range stalled {
		conn := n.dial(grpc.WithInitialWindowSize(64<<10), grpc.WithInitialConnWindowSize(64<<10))
		st, err := doozerpb.NewDoozerClient(conn).Watch(testContext(t), &doozerpb.WatchRequest{Glob: "/**"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := st.Recv(); err != nil {
			t.Fatal(err)
		}
	}
	before := heap()
	for range 2000 {
		n.set(t, "/a", value)
	}
	// The store keeps changes in memory for the next checkpoint. Write one to free
	// that memory.
	if err := n.machine.Checkpoint(consensus.Meta{Index: 3000, Term: 1})(); err != nil {
		t.Fatal(err)
	}
	// Each client accounts for a queue, a message being sent, its copy in grpc, and
	// the client's window, of 64 KiB each. That is 5 MiB in total, and the limit
	// allows as much again for overhead. The events have 400 MB.
	poll.Until(t, "the heap to grow by no more than 12 MiB", func() bool { return heap() <= before+12<<20 })
	if q := n.hub.Queued(); q > stalled*64<<10 {
		t.Errorf("%d bytes are queued", q)
	}
}

func TestWatchRefused(t *testing.T) {
	n := start(t, quota.Limits{Watchers: 1})
	ctx := testContext(t)
	ends := func(req *doozerpb.WatchRequest) doozerpb.Code {
		st, err := n.client.Watch(ctx, req)
		if err == nil {
			_, err = st.Recv()
		}
		code, _ := codeOf(err)
		return code
	}
	n.c.set(func(f *fakeConsensus) { f.fail = consensus.ErrDeadline })
	if got := ends(&doozerpb.WatchRequest{Glob: "/**"}); got != doozerpb.Code_NO_QUORUM {
		t.Errorf("without a majority: %v", got)
	}
	n.c.set(func(f *fakeConsensus) { f.fail = nil })
	d := runDirect(t, n, &doozerpb.WatchRequest{Glob: "/**"})
	d.next()
	for want, req := range map[doozerpb.Code]*doozerpb.WatchRequest{
		doozerpb.Code_OVERLOADED:  {Glob: "/**"},
		doozerpb.Code_BAD_GLOB:    {Glob: "nope"},
		doozerpb.Code_BAD_REQUEST: {Glob: "/**", From: 3, Snapshot: true},
	} {
		if got := ends(req); got != want {
			t.Errorf("%v ended with %v", req, got)
		}
	}
	n.c.set(func(f *fakeConsensus) { f.fail = consensus.ErrDeadline })
	if got := ends(&doozerpb.WatchRequest{Glob: "/**", Local: true}); got != doozerpb.Code_OVERLOADED {
		t.Errorf("local: %v", got)
	}
}

func TestWatchEndsWhenTheNodeStops(t *testing.T) {
	n := start(t, quota.Limits{})
	d := runDirect(t, n, &doozerpb.WatchRequest{Glob: "/**"})
	d.next()
	if n.hub.Len() != 1 {
		t.Errorf("%d watches", n.hub.Len())
	}
	go n.Stop(testContext(t))
	if e := <-d.end; e.GetCode() != doozerpb.Code_STOPPING {
		t.Errorf("ended with %v", e)
	}
	if n.hub.Len() != 0 {
		t.Errorf("%d watches remain", n.hub.Len())
	}
}

// TestRecordingCanaries checks that recording detects violations of the rules.
func TestRecordingCanaries(t *testing.T) {
	n := start(t, quota.Limits{})
	for range 3 {
		n.set(t, "/a", "v")
	}
	header := &doozerpb.Header{Node: 1}
	ev := func(path string, rev int64) *doozerpb.Event {
		return &doozerpb.Event{Path: path, Value: []byte("v"), Rev: rev, Author: "t", Time: rev}
	}
	msg := func(kind doozerpb.WatchResponse_Kind, rev int64, events ...*doozerpb.Event) *doozerpb.WatchResponse {
		return &doozerpb.WatchResponse{Header: header, Kind: kind, Rev: rev, Events: events}
	}
	const events, progress = doozerpb.WatchResponse_EVENTS, doozerpb.WatchResponse_PROGRESS
	first := msg(progress, 0)
	good := []*doozerpb.WatchResponse{first, msg(events, 2, ev("/a", 1), ev("/a", 2)), msg(events, 3, ev("/a", 3))}
	for name, c := range map[string]struct {
		msgs []*doozerpb.WatchResponse
		fine bool
	}{
		"right":         {good, true},
		"skipped":       {[]*doozerpb.WatchResponse{first, good[1], msg(progress, 3)}, false},
		"twice":         {[]*doozerpb.WatchResponse{first, good[1], good[1], good[2]}, false},
		"out of order":  {[]*doozerpb.WatchResponse{first, msg(events, 1, ev("/a", 2), ev("/a", 1)), good[2]}, false},
		"split":         {append(slices.Clone(good), msg(events, 3, ev("/a", 3))), false},
		"unmatched":     {append(slices.Clone(good), msg(events, 4, ev("/b", 4))), false},
		"progress lies": {[]*doozerpb.WatchResponse{first, msg(progress, 3), good[1], good[2]}, false},
	} {
		probe := &probeTB{TB: t}
		r := newRecording(probe, n, &doozerpb.WatchRequest{Glob: "/a"})
		for _, m := range c.msgs {
			r.record(m)
		}
		r.reliable()
		if probe.failed == c.fine {
			t.Errorf("%s: failed = %v", name, probe.failed)
		}
	}
}

// probeTB records failures without failing the test.
type probeTB struct {
	testing.TB
	failed bool
}

func (p *probeTB) Errorf(string, ...any) { p.failed = true }
