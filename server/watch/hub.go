package watch

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// Config configures a Hub. Only CheckLocal is optional.
type Config struct {
	Machine  *state.Machine
	Limits   *quota.Limits
	Shares   *quota.Shares
	Counters *Counters
	Now      func() time.Time
	// Serving is done when the node stops accepting requests.
	Serving context.Context
	// ReadIndex returns once Machine includes every write acknowledged before the
	// call.
	ReadIndex func(ctx context.Context) *doozerpb.Error
	// CheckLocal returns an error if a watch can't start without ReadIndex.
	CheckLocal func() *doozerpb.Error
	// AppendHeader appends the encoded header of a response as field num of a
	// message.
	AppendHeader func(b []byte, num protowire.Number) []byte
	// RecordDenial records a watch that the access rules rejected, unless the whole call
	// fails.
	RecordDenial func(ctx context.Context, call, path string)
}

// Counters counts events sent to watches, overflows of their queues, and resyncs.
type Counters struct{ Events, Lags, Resyncs atomic.Uint64 }

// Hub distributes applied changes to the watches whose globs match. The applier
// calls Publish and Reset. All other methods are safe for concurrent use. A watch
// that doesn't keep up costs the hub no more than one bounded queue.
type Hub struct {
	Config
	revs    revWaiters
	batches batchCache

	// rev is the last published rev. Each subscription either has queued all
	// matching changes up to rev or is lagging.
	rev atomic.Int64
	// queued is the number of bytes in all queues. An event counts once for each
	// queue.
	queued atomic.Int64
	// streams is the number of open Watch, Watches and Do calls.
	streams atomic.Int64

	mu    sync.Mutex // acquired before the mutex of a subscription
	index store.Index[*feed]
	feeds map[string]*feed // by pattern
	subs  map[*subscription]struct{}
	// cutOffHandlers has the subscriptions that end when the node is cut off; see onCutOff.
	cutOffHandlers map[*subscription]func(*doozerpb.Error)
	// touched contains the feeds that the current publish has changed.
	touched []*feed
}

// sharedEvent is an event in the queues of one or more watches. It is encoded or
// converted when it is first sent.
type sharedEvent struct {
	*store.Event
	size      int // length of the encoded event
	once      sync.Once
	wire      mem.Buffer
	converted atomic.Pointer[doozerpb.Event]
}

func newSharedEvent(e *store.Event) *sharedEvent {
	return &sharedEvent{Event: e, size: wire.EventSize(e)}
}

// buffer returns the event, encoded as a field of a WatchResponse. All messages
// with the event share the bytes.
func (e *sharedEvent) buffer() mem.Buffer {
	e.once.Do(func() { e.wire = mem.SliceBuffer(wire.WatchEventBytes(e.Event)) })
	return e.wire
}

// decoded returns the event for an InProcessStream.
func (e *sharedEvent) decoded() *doozerpb.Event {
	if e.converted.Load() == nil {
		e.converted.Store(wire.EventOf(e.Event, true))
	}
	return e.converted.Load()
}

// subscription connects a watch or awaiter to the hub.
type subscription struct {
	hub   *Hub
	feeds []feedEntry // one for each glob; guarded by hub.mu
	// onWake is called when popAll has something to return, possibly while holding
	// hub.mu.
	onWake func()

	mu sync.Mutex
	// queue holds complete revs, in order. It is empty while lagging.
	queue []*sharedEvent
	bytes int // in queue
	// lagging means that events were dropped since the last resume. The watch must
	// read them from the store's history.
	lagging bool
	// countdown is the number of files that may be replaced before the next wake-up.
	countdown int
}

// New returns a Hub that follows c.Machine.
func New(c Config) *Hub {
	h := &Hub{
		Config:  c,
		batches: batchCache{byKey: map[batchKey]*batch{}}, feeds: map[string]*feed{},
		subs: map[*subscription]struct{}{}, cutOffHandlers: map[*subscription]func(*doozerpb.Error){},
	}
	h.revs.limit = c.Limits.RevWaiters
	c.Machine.SetObserver(h)
	return h
}

// subscribe adds a subscription, which receives every change that matches a glob
// and whose publish begins after the call. If lagging is set, it queues no events
// and only wakes up. A subscription with several globs must be lagging.
func (h *Hub) subscribe(onWake func(), lagging bool, globs ...*store.Glob) *subscription {
	s := &subscription{hub: h, onWake: onWake, lagging: lagging}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.subs[s] = struct{}{}
	for _, g := range globs {
		s.feeds = append(s.feeds, h.join(s, g))
	}
	return s
}

// replaceGlob replaces the subscription's first glob.
func (s *subscription) replaceGlob(g *store.Glob) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	h.leave(s.feeds[0])
	s.feeds[0] = h.join(s, g)
}

// close removes the subscription from the hub. Nothing is queued after close.
func (s *subscription) close() {
	h := s.hub
	h.mu.Lock()
	delete(h.subs, s)
	delete(h.cutOffHandlers, s)
	for _, m := range s.feeds {
		h.leave(m)
	}
	s.feeds = nil
	h.mu.Unlock()
	s.mu.Lock()
	s.drop()
	s.mu.Unlock()
}

// Len returns the number of open watches and pending awaits.
func (h *Hub) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.subs)
}

// Queued returns the number of bytes in all queues. An event counts once for each queue.
func (h *Hub) Queued() int64 { return h.queued.Load() }

// waitPublish waits for a publish that began before the call, if there is one.
func (h *Hub) waitPublish() {
	h.mu.Lock()
	defer h.mu.Unlock()
}

// Publish implements state.Observer.
func (h *Hub) Publish(events []*store.Event, rev int64) {
	h.publish(events)
	h.revs.advance(rev)
}

// Reset implements state.Observer. Every watch must read the new state's history,
// because the changes between the old and the new state were not published.
func (h *Hub) Reset(rev int64) {
	h.reset(rev)
	h.revs.advance(rev)
}

// push appends the matches of f to the queue and wakes the watch. It appends all
// events or none, so that a rev is never split. replaced is the result of f.replaced.
func (s *subscription) push(f *feed, replaced int) {
	l := s.hub.Limits
	s.mu.Lock()
	switch {
	case s.lagging:
	case f.overflow,
		len(s.queue)+len(f.matches) > l.WatchEvents,
		s.bytes+f.matchBytes > l.WatchBytes,
		s.hub.queued.Load()+int64(f.matchBytes) > l.HubBytes:
		s.lag()
	default:
		s.queue = append(s.queue, f.matches...)
		s.bytes += f.matchBytes
		s.hub.queued.Add(int64(f.matchBytes))
	}
	due := s.countDown(replaced)
	s.mu.Unlock()
	if due {
		s.onWake()
	}
}

// lag drops the queue, so that the watch reads the history instead. The caller
// holds s.mu.
func (s *subscription) lag() {
	s.drop()
	s.lagging = true
	s.hub.Counters.Lags.Add(1)
}

// drop empties the queue. The caller holds s.mu.
func (s *subscription) drop() {
	s.hub.queued.Add(-int64(s.bytes))
	s.queue, s.bytes = nil, 0
}

// popAll returns the queued events and empties the queue. The queue then reuses the
// memory of spare. If lagging is true, events were dropped and popAll returns none.
func (s *subscription) popAll(spare []*sharedEvent) (events []*sharedEvent, lagging bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lagging {
		return nil, true
	}
	events = s.queue
	s.hub.queued.Add(-int64(s.bytes))
	s.queue, s.bytes = spare[:0], 0
	return events, false
}

// resume empties the queue and ends lagging. From then on, the queue receives every
// change whose publish begins after the call.
func (s *subscription) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drop()
	s.lagging = false
}

// reset makes every watch lag.
func (h *Hub) reset(rev int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for s := range h.subs {
		s.mu.Lock()
		if !s.lagging {
			s.lag()
		}
		s.countDown(allFiles)
		s.mu.Unlock()
		s.onWake()
	}
	h.rev.Store(rev)
}
