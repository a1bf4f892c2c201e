package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/format/errcode"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

const (
	// rawWatchers implement the protocol themselves. libWatchers use the client
	// library and don't accept resyncs, so that they get an error when they miss
	// changes. mirrors use the library with a snapshot and maintain a copy of the
	// files.
	rawWatchers = 3
	libWatchers = 3
	mirrors     = 2
	// maxOffset is the maximum distance between the newest rev and the start of
	// most watches.
	maxOffset = 100
	// maxTurn bounds a turn: the duration of a watch before its watcher starts a new one at another
	// node.
	maxTurn = 1500 * time.Millisecond
	// finishLimit bounds the time in which a watch must deliver the remaining
	// changes. Only a hang exceeds it.
	finishLimit = 30 * time.Second
)

// watchGlobs are the globs to watch: all files, the files of the load, some of
// them, one of them, and sessions.
var watchGlobs = []string{everything, hotGlob, sessionGlob, hotDir + "/**", hotDir + "/1*", hotDir + "/?", "/**/3", hotDir + "/5", "/ctl/**"}

// recording has the data that one watch received.
type recording struct {
	check.Recording
	who           string
	mirror        bool
	lastsWholeRun bool   // the watch lasts until the end of the run, not for a turn
	epoch         uint64 // epoch that the client knew at the start; 0 without the client library
	err           error  // why it ended, if that was not expected
}

// watcherPool runs watches that start at various revs, at one node after another. Each watcher runs
// one watch after another, and the time of one watch is a turn.
//
// The methods recordStream, recordLibrary, recordMirror and record each run one turn. They report
// whether the watcher should take another.
type watcherPool struct {
	load    *load
	c       *testbed.Cluster
	nodes   []*testbed.Node
	clients []*client.Client // one client for each node; the client prefers that node

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	// target is the rev that every watch must reach before it may end. It is 0
	// until all writes have finished.
	target atomic.Int64

	mu   sync.Mutex
	recs []recording // guarded by mu
}

func startWatchers(c *testbed.Cluster, l *load, r *rand.Rand) (*watcherPool, error) {
	w := &watcherPool{load: l, c: c, nodes: c.Nodes()}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	c.TB().Cleanup(w.stop)
	for _, n := range w.nodes {
		w.clients = append(w.clients, c.ClientOf(c.URI(n), client.WithTargetFirst(), client.WithoutWait()))
	}
	conns := map[string]*grpc.ClientConn{}
	for _, n := range w.nodes {
		conn, err := dialNode(c, n.Addr())
		if err != nil {
			return nil, err
		}
		c.TB().Cleanup(func() { conn.Close() })
		conns[n.Name] = conn
	}
	each := func(name string, turn func(r *rand.Rand, name string) bool) {
		r := rand.New(rand.NewPCG(r.Uint64(), r.Uint64()))
		w.running.Go(func() {
			for w.ctx.Err() == nil && turn(r, name) {
			}
		})
	}
	for i := range rawWatchers {
		each(fmt.Sprint("watcher ", i), func(r *rand.Rand, name string) bool {
			n := w.nodes[r.IntN(len(w.nodes))]
			return w.recordStream(r, name+" at "+n.Name, conns[n.Name])
		})
	}
	for i := range libWatchers {
		each(fmt.Sprint("library watcher ", i), w.recordLibrary)
	}
	for i := range mirrors {
		each(fmt.Sprint("mirror ", i), func(r *rand.Rand, name string) bool { return w.recordMirror(r, name, i == 0) })
	}
	return w, nil
}

// clientOf returns a client that prefers n. n may have joined after the watchers
// started.
func (w *watcherPool) clientOf(n *testbed.Node) *client.Client {
	if i := slices.Index(w.nodes, n); i >= 0 {
		return w.clients[i]
	}
	return w.c.ClientOf(w.c.URI(n), client.WithTargetFirst(), client.WithoutWait())
}

// finish waits until every watch has delivered all changes up to rev, and returns
// all recordings.
func (w *watcherPool) finish(rev int64) []recording {
	w.target.Store(rev)
	t := time.AfterFunc(finishLimit, w.cancel)
	defer t.Stop()
	w.running.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.recs
}

func (w *watcherPool) stop() {
	w.cancel()
	w.running.Wait()
}

// mayEnd reports whether a watch that has reached rev may end. Before all writes
// have finished, that depends only on the time.
func (w *watcherPool) mayEnd(rev int64, until time.Time) bool {
	if t := w.target.Load(); t != 0 {
		return rev >= t
	}
	return time.Now().After(until)
}

// save adds a recording unless it is empty. It always returns true, so that the
// watcher continues.
func (w *watcherPool) save(r recording) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(r.Items) > 0 || r.err != nil || r.TooLate != 0 {
		w.recs = append(w.recs, r)
	}
	return true
}

// newTurn returns a random end time for a watch, and its context. The context is
// canceled shortly after that time, unless all writes have finished by then.
func (w *watcherPool) newTurn(r *rand.Rand) (context.Context, context.CancelFunc, time.Time) {
	d := maxTurn/8 + time.Duration(r.Int64N(int64(maxTurn)))
	ctx, cancel := context.WithCancel(w.ctx)
	t := time.AfterFunc(d+2*progressEach, func() {
		if w.target.Load() == 0 {
			cancel()
		}
	})
	return ctx, func() { t.Stop(); cancel() }, time.Now().Add(d)
}

// begin chooses the start of a watch: a rev near the newest one, a snapshot, or the
// current rev.
func (w *watcherPool) begin(r *rand.Rand, rec *recording) {
	rec.Glob = watchGlobs[r.IntN(len(watchGlobs))]
	switch n := r.IntN(10); {
	case n < 2:
	case n < 5:
		rec.Snapshot = true
	case n < 6:
		rec.From = max(1, w.load.newestRev.Load()-r.Int64N(w.load.keptRevs*pastHalves/2)) // up to the start of the history and beyond
	default:
		rec.From = max(1, w.load.newestRev.Load()-maxOffset+r.Int64N(2*maxOffset))
	}
}

// recordStream records one watch that uses the protocol directly.
func (w *watcherPool) recordStream(r *rand.Rand, name string, conn *grpc.ClientConn) bool {
	rec := recording{who: name}
	w.begin(r, &rec)
	ctx, cancel, until := w.newTurn(r)
	defer cancel()
	req := &doozerpb.WatchRequest{
		Glob: rec.Glob, From: rec.From, Snapshot: rec.Snapshot, Local: r.IntN(2) == 0,
		NoResync: !rec.Snapshot && r.IntN(2) == 0, ProgressMs: uint32(progressEach.Milliseconds()),
	}
	stream, err := doozerpb.NewDoozerClient(conn).Watch(ctx, req)
	if err != nil {
		return w.waitToRetry(ctx)
	}
	mark := int64(0)
	for {
		res, err := stream.Recv()
		if e := errcode.Detail(err); e.GetCode() == doozerpb.Code_TOO_LATE {
			rec.TooLate = e.GetRev()
			return w.save(rec)
		}
		if err != nil {
			rec.err = w.hangError(mark)
			w.save(rec)
			return w.waitToRetry(ctx)
		}
		rec.Items = append(rec.Items, itemsOf(res)...)
		if res.GetKind() == doozerpb.WatchResponse_PROGRESS || res.GetKind() == doozerpb.WatchResponse_SNAPSHOT_END {
			mark = res.GetRev()
			if w.mayEnd(mark, until) {
				w.save(rec)
				return w.target.Load() == 0
			}
		}
	}
}

// waitToRetry waits a moment before the next stream.
func (w *watcherPool) waitToRetry(ctx context.Context) bool {
	_ = sleep.For(ctx, redialEvery) // ctx is only that of one turn
	return true
}

// hangError returns an error if the watch was canceled because it did not deliver
// all changes.
func (w *watcherPool) hangError(rev int64) error {
	if w.ctx.Err() == nil || w.target.Load() == 0 {
		return nil
	}
	return fmt.Errorf("reliable: the watch reached only rev %d of %d within %v", rev, w.target.Load(), finishLimit)
}

// itemsOf converts a message for package check.
func itemsOf(res *doozerpb.WatchResponse) []check.Item {
	var items []check.Item
	list := res.GetEvents()
	for i, e := range list {
		it := check.Item{Event: eventOf(e)}
		if res.GetKind() == doozerpb.WatchResponse_SNAPSHOT {
			it.Kind = check.File
		} else {
			it.More = i+1 < len(list) && list[i+1].GetRev() == e.GetRev()
		}
		items = append(items, it)
	}
	switch res.GetKind() {
	case doozerpb.WatchResponse_PROGRESS:
		items = append(items, check.Item{Kind: check.Mark, Rev: res.GetRev()})
	case doozerpb.WatchResponse_SNAPSHOT_END:
		items = append(items, check.Item{Kind: check.FilesEnd, Rev: res.GetRev()})
	case doozerpb.WatchResponse_RESYNC:
		items = append(items, check.Item{Kind: check.Resync})
	}
	return items
}

// recordLibrary records one watch of the client library that gets an error when it
// misses changes.
func (w *watcherPool) recordLibrary(r *rand.Rand, name string) bool {
	rec := recording{who: name}
	w.begin(r, &rec)
	rec.Snapshot = false
	opts := []client.WatchOption{client.NoResync()}
	if rec.From != 0 {
		opts = append(opts, client.From(rec.From))
	}
	if r.IntN(3) == 0 {
		opts = append(opts, client.Local())
	}
	return w.record(r, w.anyClient(r), rec, opts)
}

// recordMirror records one watch of the client library that begins with a snapshot.
// It lasts for a turn, or until the end of the run if whole is true.
func (w *watcherPool) recordMirror(r *rand.Rand, name string, whole bool) bool {
	rec := recording{who: name, mirror: true, lastsWholeRun: whole}
	rec.Glob = watchGlobs[r.IntN(len(watchGlobs))]
	rec.Snapshot = true
	return w.record(r, w.anyClient(r), rec, []client.WatchOption{client.Snapshot()})
}

// startMirror records a watch of all files through cl, until the end of the run.
func (w *watcherPool) startMirror(cl *client.Client, name string, seed uint64) {
	rec := recording{who: name, mirror: true, lastsWholeRun: true}
	rec.Glob, rec.Snapshot = everything, true
	w.running.Go(func() { w.record(rand.New(rand.NewPCG(seed, seed)), cl, rec, []client.WatchOption{client.Snapshot()}) })
}

// anyClient returns the client of a random node.
func (w *watcherPool) anyClient(r *rand.Rand) *client.Client {
	return w.clients[r.IntN(len(w.clients))]
}

// record records a watch through cl.
func (w *watcherPool) record(r *rand.Rand, cl *client.Client, rec recording, opts []client.WatchOption) bool {
	rec.epoch = cl.Epoch()
	ctx, cancel, until := w.newTurn(r)
	defer cancel()
	if rec.lastsWholeRun {
		ctx = w.ctx
		until = time.Now().Add(time.Hour)
	}
	var mark int64
	done := false
	nextCtx, enough := context.WithCancel(ctx)
	defer enough()
	opts = append(opts, client.Progress(func(rev int64) {
		rec.Items = append(rec.Items, check.Item{Kind: check.Mark, Rev: rev})
		mark = rev
		done = w.mayEnd(rev, until)
		if done {
			enough()
		}
	}))
	watch := cl.Watcher(rec.Glob, opts...)
	defer watch.Close()
	for {
		e, err := watch.Next(nextCtx)
		switch late, isLate := errors.AsType[*client.TooLateError](err); {
		case err == nil:
			rec.Items = append(rec.Items, check.Item{Event: testbed.EventOf(e), More: e.More})
			continue
		case isLate:
			rec.TooLate = late.Oldest
		case done:
		case ctx.Err() != nil:
			rec.err = w.hangError(mark)
		case !errors.Is(err, client.ErrClosed):
			rec.err = err
		}
		w.save(rec)
		return !done || w.target.Load() == 0
	}
}
