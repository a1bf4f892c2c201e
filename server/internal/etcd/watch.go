package etcd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/etcdfile"
)

// allWatches is the id in a response that is about no single watch.
const allWatches = -1

// watchStream has the watches of one call. Each is one watch of doozer, with a goroutine.
type watchStream struct {
	*Server
	*stream[pb.WatchResponse]

	mu      mutex // guards the fields below and those of the watches; held while sending
	watches map[int64]*watch
	nextID  int64
}

// mutex may be held during a call to the node. Waiting for a sync.Mutex would stop the
// simulated time of package doozertest, and the call might never return.
type mutex chan struct{}

func (m mutex) Lock()   { m <- struct{}{} }
func (m mutex) Unlock() { <-m }

type watch struct {
	*pb.WatchCreateRequest
	keys   keyRange
	stop   context.CancelFunc
	next   int64 // all earlier changes were sent
	active bool  // it has had events in this progressEvery
}

// Watch implements the Watch service.
func (s *Server) Watch(out pb.Watch_WatchServer) error {
	return relay(s, out, func(st *stream[pb.WatchResponse], requests <-chan *pb.WatchRequest) {
		ws := &watchStream{Server: s, stream: st, mu: make(mutex, 1), watches: map[int64]*watch{}}
		for tick := time.Tick(progressEvery); st.ctx.Err() == nil; {
			select {
			case r, ok := <-requests:
				if ws.handle(r); !ok {
					requests = nil // the client still gets its events
				}
			case <-tick:
				ws.notifyIdle()
			case <-st.ctx.Done():
			}
		}
	})
}

func (ws *watchStream) handle(r *pb.WatchRequest) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	switch {
	case r.GetCreateRequest() != nil:
		ws.create(r.GetCreateRequest())
	case r.GetCancelRequest() != nil:
		ws.cancel(ws.watches[r.GetCancelRequest().WatchId], &pb.WatchResponse{})
	case r.GetProgressRequest() != nil:
		ws.progress(allWatches, slices.Collect(maps.Values(ws.watches))...)
	}
}

// notifyIdle reports the progress of the watches that ask for it and had no events.
func (ws *watchStream) notifyIdle() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for id, w := range ws.watches {
		if w.ProgressNotify && !w.active {
			ws.progress(id, w)
		}
		w.active = false
	}
}

func (ws *watchStream) create(r *pb.WatchCreateRequest) {
	w := &watch{WatchCreateRequest: r, keys: keyRange{r.Key, r.RangeEnd}}
	if len(r.Key) == 0 {
		w.keys.key = []byte{0}
	}
	var oldest int64
	var identity string
	var refusal error
	rev, err := ws.transact(ws.ctx, latest, func(a *attempt) (err error) {
		identity, refusal = a.permit.Identity(), mayRead(a.permit, w.keys)
		if r.StartRevision > 0 {
			oldest, err = a.compacted()
		}
		return err
	})
	if err != nil {
		ws.fail(err)
		return
	}
	res := &pb.WatchResponse{Header: ws.header(rev), WatchId: allWatches, Created: true, Canceled: true}
	switch {
	case r.StartRevision < 0:
		res.CancelReason = rpctypes.ErrCompacted.Error()
	case refusal != nil:
		ws.gate.Denied(ws.ctx, "watch", w.keys.glob())
		res.CancelReason = refusal.Error()
	case !w.keys.single() && !w.keys.unlimited() && bytes.Compare(w.keys.key, w.keys.end) >= 0:
		res.CancelReason = "mvcc: watcher range is empty"
	case r.WatchId != 0 && ws.watches[r.WatchId] != nil:
		res.CancelReason = "mvcc: duplicate watch ID provided on the WatchStream"
	case !ws.countWatch(identity, 1):
		res.CancelReason = status.Convert(errTooManyWatches).Message()
	}
	if res.CancelReason != "" {
		ws.send(res)
		return
	}
	for chosen := r.WatchId != 0; !chosen; ws.nextID++ {
		r.WatchId, chosen = ws.nextID, ws.watches[ws.nextID] == nil
	}
	ctx, stop := context.WithCancel(ws.ctx)
	from := cmp.Or(r.StartRevision, rev+1)
	w.stop, w.next, ws.watches[r.WatchId] = stop, from, w
	res.WatchId, res.Canceled = r.WatchId, false
	if ws.send(res); from < oldest {
		ws.cancel(w, &pb.WatchResponse{CompactRevision: oldest})
	}
	ws.wg.Go(func() {
		defer ws.countWatch(identity, -1)
		ws.follow(ctx, w, from)
	})
}

// countWatch adds n to the watches of an identity, and reports whether the limits allow it.
func (s *Server) countWatch(identity string, n int) bool {
	s.watchMu.Lock()
	defer s.watchMu.Unlock()
	if n > 0 && !s.watchUsage.hasRoom(identity) {
		return false
	}
	s.watchUsage.add(identity, n)
	s.watchGauge.Add(float64(n))
	return true
}

// cancel ends w, unless it has ended. res has the reason.
func (ws *watchStream) cancel(w *watch, res *pb.WatchResponse) {
	if w == nil || ws.watches[w.WatchId] != w {
		return
	}
	w.stop()
	delete(ws.watches, w.WatchId)
	rev, err := ws.db.Rev(ws.ctx, client.Local())
	if err != nil {
		ws.fail(err)
	}
	res.Header, res.WatchId, res.Canceled = ws.header(rev), w.WatchId, true
	ws.send(res)
}

// broken handles an error of w.
func (ws *watchStream) broken(w *watch, err error) {
	if late, ok := errors.AsType[*client.TooLateError](err); ok {
		ws.cancel(w, &pb.WatchResponse{CompactRevision: late.Oldest + 1})
	} else if ws.watches[w.WatchId] == w {
		ws.fail(err)
	}
}

// follow sends the events of w until ctx is done or the watch fails.
func (ws *watchStream) follow(ctx context.Context, w *watch, from int64) {
	mark := client.Progress(func(rev int64) {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		w.next = max(w.next, rev+1)
	})
	for step, err := range ws.db.WatchSteps(ctx, w.keys.glob(), client.From(from), client.NoResync(), mark) {
		var events []*mvccpb.Event
		if err == nil {
			events, err = ws.events(w, step.Events)
		}
		ws.mu.Lock()
		if err != nil {
			ws.broken(w, err)
		} else {
			ws.deliver(w, step.Rev, events)
		}
		ws.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// events converts the changes of one rev that w asks for.
func (ws *watchStream) events(w *watch, changes []client.Event) (events []*mvccpb.Event, err error) {
	for _, c := range changes {
		key := etcdfile.Key(c.Path)
		ev, filter := &mvccpb.Event{Kv: keyValue(key, &c.File)}, pb.WatchCreateRequest_NOPUT
		if c.Del {
			ev.Type, ev.Kv, filter = mvccpb.Event_DELETE, &mvccpb.KeyValue{Key: key, ModRevision: c.Rev}, pb.WatchCreateRequest_NODELETE
		}
		if key == nil || !w.keys.has(key) || slices.Contains(w.Filters, filter) {
			continue
		}
		if w.PrevKv && ev.Kv.Version != 1 {
			f, err := ws.fileAt(ws.ctx, c.Path, c.Rev-1)
			if err != nil {
				return nil, err
			}
			if f != nil {
				ev.PrevKv = keyValue(key, f)
			}
		}
		events = append(events, ev)
	}
	return events, nil
}

// deliver sends the events of one rev, unless they were sent before.
func (ws *watchStream) deliver(w *watch, rev int64, events []*mvccpb.Event) {
	if rev < w.next || ws.watches[w.WatchId] != w {
		return
	}
	if err := mayRead(ws.gate.Permit(ws.ctx), w.keys); err != nil { // the rule has changed
		ws.fail(err)
	}
	for w.next = rev + 1; len(events) > 0; {
		n := len(events)
		if w.Fragment {
			n = firstMessage(events)
		}
		ws.send(&pb.WatchResponse{Header: ws.header(rev), WatchId: w.WatchId, Events: events[:n], Fragment: n < len(events)})
		events, w.active = events[n:], true
	}
}

// progress tells the client that the watches are complete up to the current rev. Doozer's
// progress marks come only once a second, so it takes the missing events from the log. It
// holds ws.mu meanwhile: after a reconnect, clients would repeat an event that overtook the
// response.
func (ws *watchStream) progress(id int64, watches ...*watch) {
	rev, err := ws.db.Rev(ws.ctx)
	if err != nil || len(watches) == 0 {
		return // etcd doesn't promise a response either
	}
	for _, w := range watches {
		if w.next > rev+1 {
			return
		}
		if err := ws.catchUp(w, rev); err != nil {
			ws.broken(w, err)
			return
		}
	}
	ws.send(&pb.WatchResponse{Header: ws.header(rev), WatchId: id})
}

// catchUp sends the events of w up to rev.
func (ws *watchStream) catchUp(w *watch, rev int64) error {
	if w.next > rev {
		return nil
	}
	var step []client.Event
	flush := func() error {
		events, err := ws.events(w, step)
		if err == nil && len(step) > 0 {
			ws.deliver(w, step[0].Rev, events)
		}
		step = nil
		return err
	}
	for ev, err := range ws.db.Log(ws.ctx, w.keys.glob(), client.From(w.next), client.To(rev)) {
		if err == nil && len(step) > 0 && ev.Rev != step[0].Rev {
			err = flush()
		}
		if err != nil {
			return err
		}
		step = append(step, ev)
	}
	err := flush()
	if err == nil {
		w.next = rev + 1
	}
	return err
}
