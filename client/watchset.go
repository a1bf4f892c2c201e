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
	// only is the single watch of the set. It is nil if the set is shared.
	only *watchQueue
	// monitored is the stream at the monitor of conn.
	monitored *pipe.Stream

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
	// unused runs closeIfUnused. It is nil until the set has been empty.
	unused *time.Timer
	dead   error
}

// sharedSets holds the shared sets of a client.
type sharedSets struct {
	mu sync.Mutex
	by map[*route.Conn]*watchSet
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
	x, err := c.setFor(q, req.Snapshot, slow)
	if err != nil {
		return err
	}
	id := x.add(q, req)
	q.close = func() { x.close(id) }
	if x.only != nil {
		q.close = x.cancel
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
	if x := c.sets.by[q.conn]; x != nil {
		return x, nil
	}
	x, err := c.newWatchSet(q.conn, nil)
	if err != nil {
		return nil, err
	}
	c.sets.by[q.conn] = x
	return x, nil
}

func (c *Client) newWatchSet(conn *route.Conn, only *watchQueue) (*watchSet, error) {
	ctx, cancel := context.WithCancel(c.life)
	x := &watchSet{
		c: c, conn: conn, cancel: cancel, only: only,
		open: map[uint64]*watchQueue{}, starting: map[uint64]*watchQueue{},
	}
	x.monitored = conn.Add(func() { c.router.Go(func() { x.ping(ctx) }) }, x.stop)
	if !c.router.Go(func() { x.stop(x.receive(ctx)) }) {
		cancel()
		return nil, ErrClosed
	}
	return x, nil
}

// add opens a watch and returns its id.
func (x *watchSet) add(q *watchQueue, req *doozerpb.WatchRequest) uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.dead != nil { // it has just failed
		q.push(watchMsg{err: x.dead})
		return 0
	}
	x.lastID++
	x.open[x.lastID] = q
	x.starting[x.lastID] = q
	x.toOpen = append(x.toOpen, &doozerpb.WatchesRequest_Open{Id: x.lastID, Watch: req})
	x.monitored.Expect(time.Now())
	x.startSending()
	return x.lastID
}

// receive opens the stream and distributes its messages until it fails.
func (x *watchSet) receive(ctx context.Context) error {
	stream, err := doozerpb.NewDoozerClient(x.conn).Watches(ctx)
	if err != nil {
		return err
	}
	x.conn.WatchStreams.Add(1)
	defer x.conn.WatchStreams.Add(-1)
	x.mu.Lock()
	x.stream = stream
	x.startSending()
	x.mu.Unlock()
	for {
		m, err := stream.Recv()
		if err == nil {
			err = x.c.router.CheckWatch(x.conn, m.GetHeader(), route.WatchRunning)
		}
		if err != nil {
			return err
		}
		x.handle(m)
		if x.only != nil {
			x.only.awaitConsumer(ctx)
			x.mu.Lock()
			x.paused = false
			x.responded()
			x.mu.Unlock()
		}
	}
}

// responded reports to the monitor that the node has responded, and when its next message is
// due. The first message of a watch is due at once, and a progress mark after two
// intervals: the first can take one and a half, and an idle watch is in no hurry.
// The caller holds x.mu.
func (x *watchSet) responded() {
	x.monitored.Responded()
	switch {
	case len(x.open) == 0 || x.paused:
	case len(x.starting) > 0:
		x.monitored.Expect(time.Now())
	default:
		x.monitored.Expect(time.Now().Add(2 * x.interval))
	}
}

// ping requests the node's identity, because the stream has no request that the node
// responds to at once. An error is a response too, unless it also ends the stream.
// Watches that wait for a majority at a node without one move to another node.
func (x *watchSet) ping(ctx context.Context) {
	x.mu.Lock()
	opened := x.stream != nil
	x.mu.Unlock()
	if !opened && x.conn.GetState() == connectivity.Ready {
		x.stop(errNoStream) // a ping would wait too, and close the other streams
		return
	}
	res, err := doozerpb.NewDoozerClient(x.conn).Self(ctx, &doozerpb.SelfRequest{})
	x.mu.Lock()
	starting := len(x.starting) > 0
	x.responded()
	x.mu.Unlock()
	if err != nil || !starting {
		return
	}
	if err := x.c.router.CheckWatch(x.conn, res.GetHeader(), route.WatchStarting); err != nil {
		x.mu.Lock()
		defer x.mu.Unlock()
		for id, q := range x.starting {
			if !q.local {
				x.closeLocked(id)
				q.push(watchMsg{err: err})
			}
		}
	}
}

// startSending starts the sending goroutine, unless it runs or the stream is not open yet.
// The caller holds x.mu.
func (x *watchSet) startSending() {
	if x.stream != nil && !x.sending {
		x.sending = x.c.router.Go(x.send)
	}
}

// send sends requests until none is queued.
func (x *watchSet) send() {
	for m := x.nextRequest(); m != nil; m = x.nextRequest() {
		if err := x.stream.Send(m); err != nil {
			return // Recv returns the reason
		}
	}
}

// nextRequest removes and returns all queued requests. If it returns nil, the sending
// goroutine must exit.
func (x *watchSet) nextRequest() *doozerpb.WatchesRequest {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.toOpen)+len(x.toClose) == 0 {
		x.sending = false
		return nil
	}
	m := &doozerpb.WatchesRequest{Open: x.toOpen, Close: x.toClose}
	x.toOpen, x.toClose = nil, nil
	return m
}

// progress returns the shortest interval of progress marks of the open watches. The
// caller holds x.mu.
func (x *watchSet) progress() time.Duration {
	least := maxWatchProgress
	for _, q := range x.open {
		least = min(least, q.progress)
		if least <= watchProgress {
			break
		}
	}
	return least
}

// handle processes a message.
func (x *watchSet) handle(m *doozerpb.WatchesResponse) {
	x.mu.Lock()
	defer x.mu.Unlock()
	marked := false
	for _, t := range m.GetTold() {
		x.dispatch(m.GetHeader(), t)
		marked = marked || t.GetKind() == doozerpb.WatchResponse_PROGRESS
	}
	if marked {
		x.interval = x.progress()
	}
	x.paused = x.only != nil
	x.responded()
}

// dispatch delivers an element of a message to its watches. The caller holds x.mu.
func (x *watchSet) dispatch(h *doozerpb.Header, t *doozerpb.WatchesResponse_Told) {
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
		q := x.open[id]
		delete(x.starting, id)
		switch {
		case q == nil: // already closed
			continue
		case m.err != nil:
			x.remove(id)
		case x.only == nil && q.full(m.size):
			x.closeLocked(id)
			q.push(watchMsg{err: errSlow})
			continue
		case t.GetKind() == doozerpb.WatchResponse_PROGRESS:
			q.progress = max(watchProgress, time.Duration(t.GetProgressMs())*time.Millisecond)
		}
		q.push(m)
	}
}

// close closes one watch.
func (x *watchSet) close(id uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.closeLocked(id)
}

// closeLocked is close with x.mu held.
func (x *watchSet) closeLocked(id uint64) {
	if x.open[id] == nil {
		return
	}
	x.remove(id)
	x.toClose = append(x.toClose, id)
	x.startSending()
}

// remove forgets a watch. The caller holds x.mu.
func (x *watchSet) remove(id uint64) {
	delete(x.open, id)
	delete(x.starting, id)
	if len(x.open) > 0 {
		return
	}
	if x.unused == nil {
		x.unused = time.AfterFunc(idleConnTimeout, x.closeIfUnused)
	} else {
		x.unused.Reset(idleConnTimeout)
	}
}

// closeIfUnused closes a shared set without watches, which would keep its connection open.
func (x *watchSet) closeIfUnused() {
	x.c.sets.mu.Lock()
	defer x.c.sets.mu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.open) == 0 && x.c.sets.by[x.conn] == x {
		delete(x.c.sets.by, x.conn)
		x.cancel()
	}
}

// stop closes the stream and stops all of its watches with err. Later watches use a
// new stream. Further calls of stop do nothing.
func (x *watchSet) stop(err error) {
	x.cancel()
	x.monitored.Remove()
	x.c.sets.mu.Lock()
	if x.c.sets.by[x.conn] == x {
		delete(x.c.sets.by, x.conn)
	}
	x.c.sets.mu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.dead != nil {
		return
	}
	x.dead = err
	if x.unused != nil {
		x.unused.Stop()
	}
	for _, q := range x.open {
		q.push(watchMsg{err: err})
	}
	x.open, x.starting = nil, nil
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
