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

// Config configures a Hub. All fields are required.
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
	// AppendHeader appends the encoded header of a response as field num of a
	// message.
	AppendHeader func(b []byte, num protowire.Number) []byte
	// Denied records a watch that the access rules rejected, unless the whole call
	// fails.
	Denied func(ctx context.Context, call, path string)
}

// Counters counts events sent to watches, overflows of their queues, and resyncs.
type Counters struct{ Events, Lags, Resyncs atomic.Uint64 }

// Hub distributes applied changes to the watches whose globs match. The applier
// calls Publish and Reset. All other methods are safe for concurrent use. A watch
// that doesn't keep up costs the hub no more than one bounded queue.
type Hub struct {
	Config
	revs revWaiters

	// rev is the last published rev. Each subscription either has queued all
	// matching changes up to rev or is lagging.
	rev atomic.Int64
	// queued is the number of bytes in all queues. An event counts once for each
	// queue.
	queued atomic.Int64
	// streams is the number of open Watch, Watches and Do calls.
	streams atomic.Int64
	// newWaiter has a token when waiters has grown.
	newWaiter chan struct{}

	mu    sync.Mutex // acquired before the mutex of a subscription
	index store.Index[*subscription]
	subs  map[*subscription]struct{}
	// waiters has the subscriptions that end when the node is cut off; see onCutOff.
	waiters map[*subscription]func(*doozerpb.Error)
	// touched contains the subscriptions with fresh events. It is scratch space of
	// publish.
	touched []*subscription
}

// sharedEvent is an event in the queues of one or more watches. It is encoded when
// it is first sent.
type sharedEvent struct {
	*store.Event
	size int // length of the encoded event
	once sync.Once
	wire mem.Buffer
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

// subscription connects a watch or awaiter to the hub.
type subscription struct {
	hub   *Hub
	globs []*store.Glob // guarded by hub.mu
	// onWake is called when popAll has something to return, possibly while holding
	// hub.mu.
	onWake func()

	// fresh contains the events of the current publish; guarded by hub.mu.
	fresh      []*sharedEvent
	freshBytes int

	mu sync.Mutex
	// queue holds complete revs, in order. It is empty while lagging.
	queue []*sharedEvent
	bytes int // in queue
	// lagging means that events were dropped since the last resume. The watch must
	// read them from the store's history.
	lagging bool
}

// New returns a Hub that follows c.Machine.
func New(c Config) *Hub {
	h := &Hub{
		Config: c, newWaiter: make(chan struct{}, 1),
		subs: map[*subscription]struct{}{}, waiters: map[*subscription]func(*doozerpb.Error){},
	}
	h.revs.limit = c.Limits.RevWaiters
	c.Machine.Follow(h)
	return h
}

// subscribe adds a subscription, which receives every change that matches a glob
// and whose publish begins after the call. If lagging is set, it queues no events
// and only wakes up. subscribe returns nil if the node has too many subscriptions.
func (h *Hub) subscribe(onWake func(), lagging bool, globs ...*store.Glob) *subscription {
	s := &subscription{hub: h, onWake: onWake, lagging: lagging, globs: globs}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.subs) >= h.Limits.Watchers {
		return nil
	}
	h.subs[s] = struct{}{}
	for _, g := range globs {
		h.index.Add(g, s)
	}
	return s
}

// replaceGlob replaces the subscription's first glob.
func (s *subscription) replaceGlob(g *store.Glob) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	h.index.Remove(s.globs[0], s)
	s.globs[0] = g
	for _, g := range s.globs { // Remove has also removed any other glob that equals the old one
		h.index.Add(g, s)
	}
}

// close removes the subscription from the hub. Nothing is queued after close.
func (s *subscription) close() {
	h := s.hub
	h.mu.Lock()
	delete(h.subs, s)
	delete(h.waiters, s)
	for _, g := range s.globs {
		h.index.Remove(g, s)
	}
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

// Publish implements state.Follower.
func (h *Hub) Publish(events []*store.Event, rev int64) {
	h.publish(events)
	h.revs.advance(rev)
}

// Reset implements state.Follower. Every watch must read the new state's history,
// because the changes between the old and the new state were not published.
func (h *Hub) Reset(rev int64) {
	h.reset(rev)
	h.revs.advance(rev)
}

// publish queues events. They must be complete revs, in order, and newer than all
// events published before. publish never blocks on a watch: it takes only the time
// to find the matching subscriptions and fill their queues.
func (h *Hub) publish(events []*store.Event) {
	if len(events) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.subs) > 0 {
		h.match(events)
		for i, s := range h.touched {
			s.flush()
			h.touched[i] = nil
		}
		h.touched = h.touched[:0]
	}
	h.rev.Store(events[len(events)-1].Rev)
}

// match appends events to the fresh lists of the matching subscriptions.
func (h *Hub) match(events []*store.Event) {
	var e *store.Event
	var shared *sharedEvent // e, created for the first match
	add := func(s *subscription) {
		if shared == nil {
			shared = newSharedEvent(e)
		}
		if len(s.fresh) == 0 {
			h.touched = append(h.touched, s)
		}
		s.fresh = append(s.fresh, shared)
		s.freshBytes += shared.size
	}
	for _, e = range events {
		shared = nil
		h.index.Match(e.Path(), add)
	}
}

// flush moves the fresh events to the queue and wakes the watch. It moves all
// events or none, so that a rev is never split.
func (s *subscription) flush() {
	l := s.hub.Limits
	s.mu.Lock()
	switch {
	case s.lagging:
	case len(s.queue)+len(s.fresh) > l.WatchEvents,
		s.bytes+s.freshBytes > l.WatchBytes,
		s.hub.queued.Load()+int64(s.freshBytes) > l.HubBytes:
		s.lag()
	default:
		s.queue = append(s.queue, s.fresh...)
		s.bytes += s.freshBytes
		s.hub.queued.Add(int64(s.freshBytes))
	}
	s.mu.Unlock()
	clear(s.fresh)
	s.fresh, s.freshBytes = s.fresh[:0], 0
	s.onWake()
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
		s.mu.Unlock()
		s.onWake()
	}
	h.rev.Store(rev)
}
