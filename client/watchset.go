package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/client/internal/route"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Watches at the same node share a set, and a message for several watches is sent
// only once. A watch that needs a snapshot or whose consumer is too slow has its own
// set, which is read no faster than it is consumed. If the connection runs short of
// streams, such watches share a set too. They then leave it whenever their queue is
// full, and continue when it is consumed.

// errSlow removes a watch from a shared set because its consumer is too slow.
var errSlow = errors.New("the consumer is too slow")

// errNoStream makes watches use another node because of the node's limit of streams.
var errNoStream = errors.New("the connection has too many streams")

// watchSet is a Watches stream. It has a receiving goroutine, and a sending one while
// there are requests to send. Both stop with the stream, and Client.Close waits for them.
type watchSet struct {
	c      *Client
	conn   *route.Conn
	cancel context.CancelFunc
	// soleWatch is the single watch of the set. It is nil if the set is shared.
	soleWatch *watchQueue
	// monitored is this stream's entry in the pipe.SilenceMonitor of conn, which notices when a
	// message from the node is overdue.
	monitored *pipe.MonitoredStream

	mu       sync.Mutex
	stream   doozerpb.Doozer_WatchesClient // nil until gRPC has opened it
	sending  bool                          // the sending goroutine runs
	open     map[uint64]*watchQueue
	starting map[uint64]*watchQueue // the open watches that have had no message yet
	lastID   uint64
	toOpen   []*doozerpb.WatchesRequest_Open
	toClose  []uint64
	// interval is the shortest interval of progress marks of the open watches.
	interval time.Duration
	// paused reports that the stream is not read, because the consumer of the only watch
	// is behind.
	paused bool
	// idleTimer runs closeIfUnused. It is nil until the set has been empty.
	idleTimer *time.Timer
	closeErr  error
}

// sharedSets holds the shared sets of a client.
type sharedSets struct {
	mu     sync.Mutex
	byConn map[*route.Conn]*watchSet
}

// watchQueue has the received messages of one watch.
type watchQueue struct {
	conn *route.Conn
	// local reports that the watch starts without a majority.
	local bool
	// progress is the interval that its last progress mark announced, or the longest
	// one before the first mark. It is guarded by watchSet.mu.
	progress time.Duration
	// signal has a token when the queue changed or the consumer must stop waiting.
	signal chan struct{}
	// consumed has a token when the queue became empty.
	consumed chan struct{}
	// close closes the watch.
	close func()

	mu    sync.Mutex
	list  []watchMsg
	bytes int
}

type watchMsg struct {
	res  *doozerpb.WatchResponse
	err  error
	size int // approximate size of the events
}

// protoError is an error that the node sent for one watch.
type protoError struct{ e *doozerpb.Error }

func (r *protoError) Error() string { return r.e.GetMessage() }

func newWatchQueue(conn *route.Conn, local bool) *watchQueue {
	return &watchQueue{conn: conn, local: local, progress: maxWatchProgress, signal: make(chan struct{}, 1), consumed: make(chan struct{}, 1)}
}

// openWatch opens a watch on q's connection. slow reports that its consumer was too slow
// for a shared set.
func (c *Client) openWatch(q *watchQueue, req *doozerpb.WatchRequest, slow bool) error {
	c.sets.mu.Lock()
	defer c.sets.mu.Unlock()
	ws, err := c.setFor(q, req.Snapshot, slow)
	if err != nil {
		return err
	}
	id := ws.add(q, req)
	q.close = func() { ws.close(id) }
	if ws.soleWatch != nil {
		q.close = ws.cancel
	}
	return nil
}

// setFor returns a new set for q if it needs one and the connection has streams to
// spare, and otherwise the shared set. The caller holds c.sets.mu.
func (c *Client) setFor(q *watchQueue, snapshot, slow bool) (*watchSet, error) {
	limit := 0
	if slow {
		limit = maxSlowStreams
	} else if snapshot {
		limit = maxSnapshotStreams
	}
	if q.conn.Streams() < limit {
		return c.newWatchSet(q.conn, q)
	}
	if ws := c.sets.byConn[q.conn]; ws != nil {
		return ws, nil
	}
	ws, err := c.newWatchSet(q.conn, nil)
	if err != nil {
		return nil, err
	}
	c.sets.byConn[q.conn] = ws
	return ws, nil
}

func (c *Client) newWatchSet(conn *route.Conn, soleWatch *watchQueue) (*watchSet, error) {
	ctx, cancel := context.WithCancel(c.lifetime)
	ws := &watchSet{
		c: c, conn: conn, cancel: cancel, soleWatch: soleWatch,
		open: map[uint64]*watchQueue{}, starting: map[uint64]*watchQueue{},
	}
	ws.monitored = conn.Add(func() { c.router.Go(func() { ws.ping(ctx) }) }, ws.stop)
	if !c.router.Go(func() { ws.stop(ws.receive(ctx)) }) {
		cancel()
		return nil, ErrClosed
	}
	return ws, nil
}

// add opens a watch and returns its id.
func (ws *watchSet) add(q *watchQueue, req *doozerpb.WatchRequest) uint64 {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.closeErr != nil { // it has just failed
		q.push(watchMsg{err: ws.closeErr})
		return 0
	}
	ws.lastID++
	ws.open[ws.lastID] = q
	ws.starting[ws.lastID] = q
	ws.toOpen = append(ws.toOpen, &doozerpb.WatchesRequest_Open{Id: ws.lastID, Watch: req})
	ws.monitored.Expect(time.Now())
	ws.startSending()
	return ws.lastID
}

// receive opens the stream and distributes its messages until it fails.
func (ws *watchSet) receive(ctx context.Context) error {
	stream, err := doozerpb.NewDoozerClient(ws.conn).Watches(ctx)
	if err != nil {
		return err
	}
	ws.conn.WatchStreams.Add(1)
	defer ws.conn.WatchStreams.Add(-1)
	ws.mu.Lock()
	ws.stream = stream
	ws.startSending()
	ws.mu.Unlock()
	for {
		m, err := stream.Recv()
		if err == nil {
			err = ws.c.router.CheckWatch(ws.conn, m.GetHeader(), route.WatchRunning)
		}
		if err != nil {
			return err
		}
		ws.handle(m)
		if ws.soleWatch != nil {
			ws.soleWatch.awaitConsumer(ctx)
			ws.mu.Lock()
			ws.paused = false
			ws.responded()
			ws.mu.Unlock()
		}
	}
}

// responded reports to the monitor that the node has responded, and when its next message is due.
// The first message of a watch is due at once. A progress mark is due only after two intervals,
// because a watch's first mark can take one and a half, and an idle watch is in no hurry. The
// caller holds ws.mu.
func (ws *watchSet) responded() {
	ws.monitored.Responded()
	switch {
	case len(ws.open) == 0 || ws.paused:
	case len(ws.starting) > 0:
		ws.monitored.Expect(time.Now())
	default:
		ws.monitored.Expect(time.Now().Add(2 * ws.interval))
	}
}

// ping requests the node's identity, because the stream has no request that the node
// responds to at once. An error is a response too, unless it also ends the stream.
// Watches that wait for a majority at a node without one move to another node.
func (ws *watchSet) ping(ctx context.Context) {
	ws.mu.Lock()
	opened := ws.stream != nil
	ws.mu.Unlock()
	if !opened && ws.conn.GetState() == connectivity.Ready {
		ws.stop(errNoStream) // a ping would wait too, and close the other streams
		return
	}
	res, err := doozerpb.NewDoozerClient(ws.conn).Self(ctx, &doozerpb.SelfRequest{})
	ws.mu.Lock()
	starting := len(ws.starting) > 0
	ws.responded()
	ws.mu.Unlock()
	if err != nil || !starting {
		return
	}
	if err := ws.c.router.CheckWatch(ws.conn, res.GetHeader(), route.WatchStarting); err != nil {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		for id, q := range ws.starting {
			if !q.local {
				ws.closeLocked(id)
				q.push(watchMsg{err: err})
			}
		}
	}
}

// startSending starts the sending goroutine, unless it runs or the stream is not open yet.
// The caller holds ws.mu.
func (ws *watchSet) startSending() {
	if ws.stream != nil && !ws.sending {
		ws.sending = ws.c.router.Go(ws.send)
	}
}

// send sends requests until none is queued.
func (ws *watchSet) send() {
	for m := ws.nextRequest(); m != nil; m = ws.nextRequest() {
		if err := ws.stream.Send(m); err != nil {
			return // Recv returns the reason
		}
	}
}

// nextRequest removes and returns all queued requests. If it returns nil, the sending
// goroutine must exit.
func (ws *watchSet) nextRequest() *doozerpb.WatchesRequest {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if len(ws.toOpen)+len(ws.toClose) == 0 {
		ws.sending = false
		return nil
	}
	m := &doozerpb.WatchesRequest{Open: ws.toOpen, Close: ws.toClose}
	ws.toOpen, ws.toClose = nil, nil
	return m
}

// progress returns the shortest interval of progress marks of the open watches. The
// caller holds ws.mu.
func (ws *watchSet) progress() time.Duration {
	least := maxWatchProgress
	for _, q := range ws.open {
		least = min(least, q.progress)
		if least <= watchProgress {
			break
		}
	}
	return least
}

// handle processes a message.
func (ws *watchSet) handle(m *doozerpb.WatchesResponse) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	marked := false
	for _, t := range m.GetTold() {
		ws.dispatch(m.GetHeader(), t)
		marked = marked || t.GetKind() == doozerpb.WatchResponse_PROGRESS
	}
	if marked {
		ws.interval = ws.progress()
	}
	ws.paused = ws.soleWatch != nil
	ws.responded()
}

// dispatch delivers an element of a message to its watches. The caller holds ws.mu.
func (ws *watchSet) dispatch(h *doozerpb.Header, t *doozerpb.WatchesResponse_Told) {
	var m watchMsg
	for _, e := range t.GetEvents() {
		m.size += len(e.GetValue()) + len(e.GetPath()) + 128
	}
	if t.GetError() != nil {
		m.err = &protoError{t.GetError()}
	} else {
		m.res = &doozerpb.WatchResponse{Header: h, Kind: t.GetKind(), Rev: t.GetRev(), Events: t.GetEvents()}
	}
	for _, id := range t.GetIds() {
		q := ws.open[id]
		delete(ws.starting, id)
		switch {
		case q == nil: // already closed
			continue
		case m.err != nil:
			ws.remove(id)
		case ws.soleWatch == nil && q.full(m.size):
			ws.closeLocked(id)
			q.push(watchMsg{err: errSlow})
			continue
		case t.GetKind() == doozerpb.WatchResponse_PROGRESS:
			q.progress = max(watchProgress, time.Duration(t.GetProgressMs())*time.Millisecond)
		}
		q.push(m)
	}
}

// close closes one watch.
func (ws *watchSet) close(id uint64) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.closeLocked(id)
}

// closeLocked is close with ws.mu held.
func (ws *watchSet) closeLocked(id uint64) {
	if ws.open[id] == nil {
		return
	}
	ws.remove(id)
	ws.toClose = append(ws.toClose, id)
	ws.startSending()
}

// remove forgets a watch. The caller holds ws.mu.
func (ws *watchSet) remove(id uint64) {
	delete(ws.open, id)
	delete(ws.starting, id)
	if len(ws.open) > 0 {
		return
	}
	if ws.idleTimer == nil {
		ws.idleTimer = time.AfterFunc(idleConnTimeout, ws.closeIfUnused)
	} else {
		ws.idleTimer.Reset(idleConnTimeout)
	}
}

// closeIfUnused closes a shared set without watches, which would keep its connection open.
func (ws *watchSet) closeIfUnused() {
	ws.c.sets.mu.Lock()
	defer ws.c.sets.mu.Unlock()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if len(ws.open) == 0 && ws.c.sets.byConn[ws.conn] == ws {
		delete(ws.c.sets.byConn, ws.conn)
		ws.cancel()
	}
}

// stop closes the stream and stops all of its watches with err. Later watches use a
// new stream. Further calls of stop do nothing.
func (ws *watchSet) stop(err error) {
	ws.cancel()
	ws.monitored.Remove()
	ws.c.sets.mu.Lock()
	if ws.c.sets.byConn[ws.conn] == ws {
		delete(ws.c.sets.byConn, ws.conn)
	}
	ws.c.sets.mu.Unlock()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.closeErr != nil {
		return
	}
	ws.closeErr = err
	if ws.idleTimer != nil {
		ws.idleTimer.Stop()
	}
	for _, q := range ws.open {
		q.push(watchMsg{err: err})
	}
	ws.open, ws.starting = nil, nil
}

// full reports whether a shared set must not add another message of this size.
func (q *watchQueue) full(size int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes > 0 && q.bytes+size > maxQueuedBytes || len(q.list) >= maxQueued
}

// push queues a message.
func (q *watchQueue) push(m watchMsg) {
	q.mu.Lock()
	q.list = append(q.list, m)
	q.bytes += m.size
	q.mu.Unlock()
	q.wake()
}

func (q *watchQueue) wake() { sleep.Wake(q.signal) }

// pop removes and returns the next message in the queue.
func (q *watchQueue) pop() (m watchMsg, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.list) == 0 {
		return m, false
	}
	m = q.list[0]
	q.list[0] = watchMsg{}
	q.bytes -= m.size
	q.list = q.list[1:]
	if len(q.list) == 0 {
		q.list = nil
		sleep.Wake(q.consumed)
	}
	return m, true
}

// awaitConsumer waits until the queue is empty.
func (q *watchQueue) awaitConsumer(ctx context.Context) {
	for {
		q.mu.Lock()
		n := len(q.list)
		q.mu.Unlock()
		if n == 0 {
			return
		}
		select {
		case <-q.consumed:
		case <-ctx.Done():
			return
		}
	}
}
