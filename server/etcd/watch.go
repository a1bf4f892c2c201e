package etcd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/client"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	hub "github.com/doozer-store/doozer/server/watch"
	"github.com/doozer-store/doozer/store"
)

// allWatches is the id in a response that is about no single watch.
const allWatches = -1

// watchStream has the watches of one call. Each has a subscription and a goroutine.
type watchStream struct {
	*Server
	*stream[pb.WatchResponse]

	mu      chanMutex // guards the fields below and those of the watches; held while sending
	watches map[int64]*watch
	nextID  int64
	granted int // bytes of the responses that the current grant covers

	ended chan struct{} // wakes serve after a watch has ended
}

// chanMutex is a mutex that may be held during a call to the node. Waiting for a sync.Mutex would
// stop the simulated time of package doozertest, and the call might never return.
type chanMutex chan struct{}

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }

// watch is one watch of a watchStream.
type watch struct {
	*pb.WatchCreateRequest
	keys         keyRange
	glob         *store.Glob // matches at least the files of keys
	sub          *hub.Subscription
	historyUntil int64 // the changes up to this rev must be read from the history
	stop         context.CancelFunc
	next         int64 // all earlier changes were sent
	clientRev    int64 // the last rev that the client knows of; it would resume from there
	hadEvents    bool  // it has had events in this progressEvery
}

// Watch implements the Watch service.
func (s *Server) Watch(out pb.Watch_WatchServer) error {
	err := serveBidi(s, out, watchHandoverTimeout, func(st *stream[pb.WatchResponse], requests <-chan *pb.WatchRequest) {
		ws := &watchStream{
			Server:  s,
			stream:  st,
			mu:      make(chanMutex, 1),
			watches: map[int64]*watch{},
			ended:   make(chan struct{}, 1),
		}
		ws.serve(requests)
	})
	if status.Code(err) == codes.ResourceExhausted {
		return rpctypes.ErrGRPCTimeout // after "too many requests", clients would not resume
	}
	return err
}

// serve handles requests. After the last one, it continues while any watch remains.
func (ws *watchStream) serve(requests <-chan *pb.WatchRequest) {
	tick := time.Tick(progressEvery)
	for requests != nil || ws.hasWatches() {
		select {
		case r, ok := <-requests:
			if ok {
				ws.handle(r)
			} else {
				requests = nil
			}
		case <-tick:
			ws.notifyIdle()
		case <-ws.ended:
		case <-ws.serving.Done():
			ws.prepareResume()
			ws.fail(rpctypes.ErrGRPCStopped)
			return
		case <-ws.ctx.Done():
			return
		}
	}
}

func (ws *watchStream) hasWatches() bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return len(ws.watches) > 0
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
		if w.ProgressNotify && !w.hadEvents {
			ws.progress(id, w)
		}
		w.hadEvents = false
	}
}

// prepareResume reports the progress of the watches that could not resume at another node.
//
// A client resumes a watch after the last rev that it received. The history may have dropped that
// rev, although no key of the watch has changed. That happens only to a watch of a missing key, or
// of a part of a name such as the prefix /jobs/ab, in a directory where other keys come and go.
//
// No other watch gets a response that it has not asked for: some clients crash if one has no events.
func (ws *watchStream) prepareResume() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.watches {
		if oldest, _ := ws.oldestOf(w.keys); w.clientRev < oldest && oldest < w.next {
			ws.respond(w, w.next-1, &pb.WatchResponse{}, nil)
		}
	}
}

// create starts a watch. As in etcd, that needs no majority.
func (ws *watchStream) create(r *pb.WatchCreateRequest) {
	w := &watch{WatchCreateRequest: r, keys: keyRange{r.Key, r.RangeEnd}}
	if len(r.Key) == 0 {
		w.keys.key = []byte{0}
	}
	var oldest int64
	var permit access.Permit
	var refusal error
	ws.tryToSync(ws.ctx)
	rev, err := ws.transact(ws.ctx, serializable, func(a *attempt) (err error) {
		permit = a.permit
		refusal = mayRead(a.permit, w.keys)
		if r.StartRevision > 0 {
			oldest, err = a.firstRev(w.keys)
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
		ws.admission.RecordDenial(ws.ctx, "watch", w.keys.glob())
		res.CancelReason = refusal.Error()
	case !w.keys.single() && !w.keys.unlimited() && bytes.Compare(w.keys.key, w.keys.end) >= 0:
		res.CancelReason = "mvcc: watcher range is empty"
	case r.WatchId != 0 && ws.watches[r.WatchId] != nil:
		res.CancelReason = "mvcc: duplicate watch ID provided on the WatchStream"
	default:
		if err := ws.subscribe(w, permit); err != nil {
			res.CancelReason = status.Convert(err).Message()
		}
	}
	if res.CancelReason != "" {
		ws.send(res)
		return
	}
	if w.WatchId == 0 {
		w.WatchId = ws.newID()
	}
	ctx, stop := context.WithCancel(ws.ctx)
	from := cmp.Or(r.StartRevision, rev+1)
	w.stop = stop
	w.next = from
	w.clientRev = from - 1
	ws.watches[w.WatchId] = w
	ws.send(&pb.WatchResponse{Header: res.Header, WatchId: w.WatchId, Created: true})
	if from < oldest {
		ws.cancel(w, &pb.WatchResponse{CompactRevision: oldest})
	}
	ws.wg.Go(func() {
		defer ws.releaseWatch(permit.Identity())
		defer w.sub.Close()
		ws.follow(ctx, w)
	})
}

// subscribe counts w, and starts to queue its changes. It drops the parts of w's request that can
// be large, and don't matter: no key has store.MaxPath bytes, so the bounds of the range are cut
// there.
func (ws *watchStream) subscribe(w *watch, permit access.Permit) (err error) {
	w.keys.key = bytes.Clone(w.keys.key[:min(len(w.keys.key), store.MaxPath)])
	w.keys.end = bytes.Clone(w.keys.end[:min(len(w.keys.end), store.MaxPath)])
	w.Key = nil
	w.RangeEnd = nil
	w.Filters = slices.DeleteFunc([]pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT, pb.WatchCreateRequest_NODELETE},
		func(f pb.WatchCreateRequest_FilterType) bool { return !slices.Contains(w.Filters, f) })
	if w.glob, err = store.CompileGlob(w.keys.glob()); err != nil {
		return err
	}
	if err := ws.reserveWatch(permit.Identity()); err != nil {
		return err
	}
	sub, e := ws.cfg.Node.Subscribe(permit, w.glob)
	if e != nil {
		ws.releaseWatch(permit.Identity())
		return explain(rpctypes.ErrGRPCRequestTooManyRequests, "%s", e.Message)
	}
	w.sub = sub
	w.historyUntil = ws.cfg.State.Rev()
	return nil
}

// newID returns the next id that no watch has.
func (ws *watchStream) newID() int64 {
	for {
		id := ws.nextID
		ws.nextID++
		if ws.watches[id] == nil {
			return id
		}
	}
}

// reserveWatch counts a watch of an identity, or returns an error if it has too many.
func (s *Server) reserveWatch(identity string) error {
	s.watchMu.Lock()
	defer s.watchMu.Unlock()
	if !s.watchUsage.hasRoom(identity) {
		return errTooManyWatches
	}
	s.watchUsage.add(identity, 1)
	s.watchGauge.Inc()
	return nil
}

// releaseWatch undoes reserveWatch.
func (s *Server) releaseWatch(identity string) {
	s.watchMu.Lock()
	defer s.watchMu.Unlock()
	s.watchUsage.add(identity, -1)
	s.watchGauge.Dec()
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
	res.Header = ws.header(rev)
	res.WatchId = w.WatchId
	res.Canceled = true
	ws.send(res)
	sleep.Wake(ws.ended)
}

// handleError cancels w if the history has dropped its next event. Any other error ends the call.
func (ws *watchStream) handleError(w *watch, err error) {
	if late, ok := errors.AsType[*client.TooLateError](err); ok {
		ws.cancel(w, &pb.WatchResponse{CompactRevision: late.Oldest + 1})
	} else if ws.watches[w.WatchId] == w {
		ws.fail(err)
	}
}

// deliver advances w to rev, and sends the events of that rev. grant covers their memory, or is nil.
func (ws *watchStream) deliver(w *watch, rev int64, events []*mvccpb.Event, grant *quota.Grant) {
	if ws.watches[w.WatchId] != w {
		return
	}
	w.next = max(w.next, rev+1)
	for len(events) > 0 {
		n := len(events)
		if w.Fragment {
			n = partsInFirstMessage(events)
		}
		ws.respond(w, rev, &pb.WatchResponse{Events: events[:n], Fragment: n < len(events)}, grant)
		events = events[n:]
		w.hadEvents = true
	}
}

// respond completes and sends a response of w, if the caller still has the right to its keys.
func (ws *watchStream) respond(w *watch, rev int64, res *pb.WatchResponse, grant *quota.Grant) {
	if err := mayRead(ws.admission.Permit(ws.ctx), w.keys); err != nil {
		ws.fail(err)
		return
	}
	res.Header = ws.header(rev)
	res.WatchId = w.WatchId
	if grant != nil {
		ws.granted += proto.Size(res)
	}
	ws.sendWith(res, grant)
	w.clientRev = rev
}

// progress sends a response that marks the watches as complete up to the current rev. It reads the
// missing events from the history, because a subscription may already have later ones. It
// holds ws.mu meanwhile: after a reconnect, clients would repeat an event that overtook the
// response.
func (ws *watchStream) progress(id int64, watches ...*watch) {
	ws.tryToSync(ws.ctx)
	rev, err := ws.db.Rev(ws.ctx, client.Local())
	if err != nil || len(watches) == 0 {
		return // etcd doesn't promise a response either
	}
	for _, w := range watches {
		if w.next > rev+1 {
			return
		}
		for w.next <= rev && ws.watches[w.WatchId] == w {
			if err := ws.readHistory(ws.ctx, w, rev); err != nil {
				ws.handleError(w, err)
				return
			}
		}
	}
	ws.send(&pb.WatchResponse{Header: ws.header(rev), WatchId: id})
	for _, w := range watches {
		w.clientRev = rev
	}
}
