package watch

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

// watchSet serves the watches of one call: any number of them for Watches, and one
// for Watch. The handler's goroutine is the sender. It sends the queued events of
// the live watches, which are usually almost all. Messages that are equal for
// several watches are sent once, with all ids. A second goroutine receives
// requests. A watch that starts with past changes or a snapshot, or that catches
// up, has its own goroutine until it is live. Such goroutines pass their messages
// and their reads of the store to the sender, through outbox.
type watchSet struct {
	hub    *Hub
	who    access.Caller
	stream grpc.ServerStream
	ctx    context.Context // canceled when the handler returns
	cancel context.CancelFunc
	wg     sync.WaitGroup // counts the goroutines of watches
	// single means that this is a Watch call, which ends with its watch. It needs
	// only the handler's goroutine, and no outbox.
	single bool
	// manual disables goroutines and blocking (see Stepper).
	manual bool

	// wake has a token when the sender has work.
	wake chan struct{}

	mu   sync.Mutex
	open map[uint64]*watcher
	// ready contains the live watches that may have events.
	ready []*watcher
	// outbox has messages from other goroutines.
	outbox []message
	// outboxSize is their size in bytes.
	outboxSize int
	// outboxDrained is notified when the sender empties outbox.
	outboxDrained sleep.Broadcast
	// minInterval is the shortest interval between progress marks of any watch.
	minInterval time.Duration
	// receiveDone means that no more requests will arrive.
	receiveDone bool
	// err is the reason, if it was an error.
	err *doozerpb.Error
	// closed means that the handler is returning, so no more goroutines may start.
	closed bool

	// readSlots has a token for each watch with a read in outbox. So the events of live watches
	// don't wait behind thousands of reads.
	readSlots chan struct{}

	// reserved is the room for the next message. It is owned by the sender.
	reserved *quota.Reservation
	// Owned by the sender: empty slices whose memory the next delivery reuses.
	spareReady []*watcher
	spareList  []message
}

// message is a message to one or more watches.
type message struct {
	ids    []uint64
	kind   doozerpb.WatchResponse_Kind
	rev    int64
	events []*sharedEvent
	batch  *batch // has the events if they were read from the store
	// read, if not nil, stands for a message that it reads from the store. It returns nil if
	// there is nothing to send.
	read func() *message
	err  *doozerpb.Error
	// progressMs is the time until the next progress mark, or 0.
	progressMs uint32
}

// outboxBytes is the size of outbox at which watches that catch up must wait, and the
// receiver too.
// markBytes is the approximate size of a message without events.
// maxQueuedReads is the number of reads in outbox.
const (
	outboxBytes    = 1 << 20
	markBytes      = 64
	maxQueuedReads = 16
)

// Watch serves a Watch call. It returns the error that ended the watch, or nil if
// the caller canceled it.
func (h *Hub) Watch(stream grpc.ServerStream, who access.Caller, req *doozerpb.WatchRequest) *doozerpb.Error {
	ws := h.newSet(stream, who)
	defer ws.close()
	ws.single, ws.receiveDone = true, true
	ws.openWatches([]*doozerpb.WatchesRequest_Open{{Id: 1, Watch: req}})
	return ws.send()
}

// Watches serves a Watches call. It passes a function to run that returns when the
// caller closes its side of the stream, or soon after Watches has returned.
func (h *Hub) Watches(stream grpc.BidiStreamingServer[doozerpb.WatchesRequest, doozerpb.WatchesResponse], who access.Caller, run func(func())) *doozerpb.Error {
	ws := h.newSet(stream, who)
	defer ws.close()
	run(func() { ws.receive(stream) })
	return ws.send()
}

func (h *Hub) newSet(stream grpc.ServerStream, who access.Caller) *watchSet {
	ws := &watchSet{
		hub: h, who: who, stream: stream, wake: make(chan struct{}, 1),
		open: map[uint64]*watcher{}, minInterval: h.Limits.WatchProgress,
		readSlots: make(chan struct{}, maxQueuedReads), reserved: quota.ReservationOf(stream.Context()),
	}
	ws.ctx, ws.cancel = context.WithCancel(stream.Context())
	h.streams.Add(1)
	return ws
}

// receive opens and closes watches until the caller closes its side of the stream.
func (ws *watchSet) receive(stream grpc.BidiStreamingServer[doozerpb.WatchesRequest, doozerpb.WatchesResponse]) {
	for {
		m, err := stream.Recv()
		if err != nil {
			ws.mu.Lock()
			ws.receiveDone = true
			if !errors.Is(err, io.EOF) {
				ws.err = wire.ReceiveError(err)
			}
			ws.mu.Unlock()
			ws.signal()
			return
		}
		for _, id := range m.Close {
			ws.closeWatch(id, nil)
		}
		ws.openWatches(m.Open)
	}
}

// openWatches opens the watches in list. All that need a majority share one
// ReadIndex call.
func (ws *watchSet) openWatches(list []*doozerpb.WatchesRequest_Open) {
	var local, global []*watcher
	for _, o := range list {
		// Wait until the caller has read the errors of earlier requests. Otherwise they
		// would accumulate while it only sends.
		if ws.lockForMessage(ws.ctx) != nil {
			return
		}
		ws.mu.Unlock()
		switch w := ws.accept(o); {
		case w == nil:
		case w.req.Local:
			local = append(local, w)
		default:
			global = append(global, w)
		}
	}
	if len(local) > 0 {
		ws.spawn(func() { ws.start(local) })
	}
	if len(global) > 0 {
		ws.spawn(func() {
			if e := ws.hub.ReadIndex(ws.ctx); e != nil {
				for _, w := range global {
					ws.closeWatch(w.id, e)
				}
				return
			}
			ws.start(global)
		})
	}
}

// accept registers a watch and returns it for start. If that fails, accept queues
// the error for the caller and returns nil.
func (ws *watchSet) accept(o *doozerpb.WatchesRequest_Open) *watcher {
	w := &watcher{hub: ws.hub, set: ws, id: o.Id, ids: []uint64{o.Id}, req: o.Watch}
	if w.req == nil {
		w.req = &doozerpb.WatchRequest{}
	}
	w.interval = ws.hub.progressInterval(w.req)
	w.nextProgress = ws.hub.Now().Add(w.interval)
	w.ctx, w.cancel = context.WithCancel(ws.ctx)
	e := w.parse()
	if e == nil && w.req.Local && ws.hub.CheckLocal != nil {
		e = ws.hub.CheckLocal()
	}
	if e == nil {
		e = ws.reserve(w)
	}
	if e != nil {
		w.cancel()
		ws.fail(o.Id, e)
		return nil
	}
	return w
}

// reserve checks the rate limit and share of the caller's identity, and then calls
// add.
func (ws *watchSet) reserve(w *watcher) *doozerpb.Error {
	permit := ws.hub.Machine.Permit(ws.who)
	w.share = ws.hub.Shares.Of(permit)
	if !ws.single { // package admission has counted a Watch call
		if e := w.share.CheckRate(permit.Limit()); e != nil {
			return e
		}
	}
	if e := reserveWatch(w.share, w.glob); e != nil {
		return e
	}
	e := ws.add(w)
	if e != nil {
		releaseWatch(w.share, w.glob)
	}
	return e
}

// add adds w to the open watches.
func (ws *watchSet) add(w *watcher) *doozerpb.Error {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	switch {
	case ws.closed:
		return wire.Stopping() // the caller will not receive it
	case w.id == 0 || ws.open[w.id] != nil:
		return wire.Errorf(doozerpb.Code_BAD_REQUEST, "watch id %d is 0 or already open", w.id)
	}
	ws.open[w.id] = w
	ws.minInterval = min(ws.minInterval, w.interval)
	return nil
}

// spawn runs fn on a goroutine that close waits for. It does nothing if the set is
// already closed.
func (ws *watchSet) spawn(fn func()) {
	if ws.manual || ws.single {
		fn()
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if !ws.closed {
		ws.wg.Go(fn)
	}
}

// start subscribes the watches in list and starts them. A watch that begins with
// only a progress mark starts on this goroutine, any other on a goroutine of its
// own.
func (ws *watchSet) start(list []*watcher) {
	for _, w := range list {
		sub := ws.hub.subscribe(w.onWake, false, w.glob)
		ws.mu.Lock()
		w.sub = sub
		closed := w.closed
		ws.mu.Unlock()
		if closed {
			sub.close()
			continue
		}
		if !w.req.Local {
			sub.onCutOff(func(e *doozerpb.Error) { ws.closeWatch(w.id, e) })
		}
		if w.req.Snapshot || w.req.From > 0 {
			ws.spawn(func() { w.goLive(w.start()) })
		} else {
			w.goLive(w.start())
		}
	}
}

// fail queues an error of a watch for the caller, even if outbox is full. The error
// of the only watch ends the call.
func (ws *watchSet) fail(id uint64, e *doozerpb.Error) {
	if e.Code == doozerpb.Code_DENIED && !ws.single {
		ws.hub.RecordDenial(ws.ctx, wire.VerbWatch.String(), e.Path)
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.single {
		ws.err = e
		ws.signal()
		return
	}
	ws.appendMessage(message{ids: []uint64{id}, err: e}, markBytes+len(e.Message)+len(e.Path))
}

// lockForMessage waits until outbox has room and locks ws.mu. If ctx is done earlier,
// it returns an error and doesn't lock ws.mu.
func (ws *watchSet) lockForMessage(ctx context.Context) error {
	for {
		ws.mu.Lock()
		if ws.outboxSize < outboxBytes || ws.manual {
			return nil
		}
		room := ws.outboxDrained.Next()
		ws.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// appendMessage adds a message to outbox. The caller holds ws.mu.
func (ws *watchSet) appendMessage(m message, size int) {
	ws.outbox = append(ws.outbox, m)
	ws.outboxSize += size
	ws.signal()
}

// goLive passes w to the sender or, if err is not nil, closes it.
func (w *watcher) goLive(err error) {
	if err != nil {
		w.set.closeWatch(w.id, w.toError(err))
		return
	}
	ws := w.set
	ws.mu.Lock()
	if !w.closed {
		w.live = true
		w.enqueue()
	}
	ws.mu.Unlock()
	ws.signal()
}

// enqueue adds w to ready, unless it is already there. The caller holds
// watchSet.mu.
func (w *watcher) enqueue() {
	if !w.queued {
		w.queued = true
		w.set.ready = append(w.set.ready, w)
	}
}

// onWake is called by the hub when w's queue has events or w is lagging.
func (w *watcher) onWake() {
	ws := w.set
	ws.mu.Lock()
	if w.live {
		w.enqueue()
	}
	ws.mu.Unlock()
	ws.signal()
}

// closeWatch closes a watch. If e is not nil, it is sent to the caller.
func (ws *watchSet) closeWatch(id uint64, e *doozerpb.Error) {
	ws.mu.Lock()
	w := ws.open[id]
	if w == nil {
		ws.mu.Unlock()
		return
	}
	delete(ws.open, id)
	w.closed, w.live = true, false
	sub := w.sub
	ws.mu.Unlock()
	w.cancel()
	releaseWatch(w.share, w.glob)
	if sub != nil {
		sub.close()
	}
	if e != nil {
		ws.fail(id, e)
	} else {
		ws.signal() // the call may be over
	}
}

func (ws *watchSet) signal() { sleep.Wake(ws.wake) }

// close closes all watches and waits for their goroutines.
func (ws *watchSet) close() {
	ws.cancel()
	ws.mu.Lock()
	if !ws.closed {
		ws.hub.streams.Add(-1)
	}
	ws.closed = true
	ids := slices.Collect(maps.Keys(ws.open))
	ws.mu.Unlock()
	for _, id := range ids {
		ws.closeWatch(id, nil)
	}
	ws.wg.Wait()
}
