package watch

import (
	"runtime"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/wire"
)

// send sends messages until the stream ends.
func (ws *watchSet) send() *doozerpb.Error {
	every := ws.hub.Limits.WatchProgress
	tick := time.NewTimer(untilTick(time.Now(), every))
	defer tick.Stop()
	for {
		var now time.Time
		select {
		case <-ws.wake:
			if !ws.single {
				// If all processors are busy, this lets events that are being
				// published join the message.
				runtime.Gosched()
			}
		case now = <-tick.C:
			tick.Reset(untilTick(time.Now(), every))
		case <-ws.ctx.Done():
			return nil
		case <-ws.hub.Serving.Done():
			return wire.Stopping()
		case <-ws.hub.Machine.QuarantineBegun():
			return ws.hub.quarantineError()
		}
		if err := ws.deliver(now); err != nil {
			return nil // the stream is broken
		}
		ws.mu.Lock()
		over := ws.receiveDone && len(ws.open) == 0 || ws.err != nil
		e := ws.err
		if ws.minInterval != every {
			every = ws.minInterval
			tick.Reset(untilTick(time.Now(), every))
		}
		ws.mu.Unlock()
		if over {
			return e
		}
	}
}

// deliver sends all queued messages and events. If now is not zero, it also sends
// the progress marks that are due.
func (ws *watchSet) deliver(now time.Time) error {
	if !ws.single {
		// Let a publish in progress finish, so that all its watches share a
		// message.
		ws.hub.waitPublish()
	}
	// Load hub.rev first: all changes up to that rev are already in the queues.
	covered := ws.hub.rev.Load()
	out, ready := ws.popWork(now)
	res := watchesResponse{set: ws}
	for i := range out {
		if err := res.addQueued(&out[i]); err != nil {
			return err
		}
	}
	live, list := ws.collect(ready, covered)
	for i := range list {
		m := &list[i]
		ws.hub.Counters.Events.Add(uint64(len(m.events) * len(m.ids)))
		for len(m.events) > 0 {
			part := *m
			n := wholeRevs(m.events, ws.hub.Limits.MessageBytes)
			part.events = m.events[:n]
			part.rev = m.events[n-1].Rev
			if err := res.add(&part); err != nil {
				return err
			}
			m.events = m.events[n:]
		}
	}
	for _, m := range ws.progressMarks(live, now) {
		if err := res.add(m); err != nil {
			return err
		}
	}
	err := res.flush()
	for _, w := range live {
		w.recycle(w.popped)
		w.popped = nil
	}
	clear(ready)
	clear(list)
	ws.spareReady, ws.spareList = ready[:0], list[:0]
	return err
}

// popWork returns the messages in outbox and the live watches that are ready. If
// now is not zero, it adds the live watches whose progress mark is due.
func (ws *watchSet) popWork(now time.Time) ([]message, []*watcher) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	out, ready := ws.outbox, ws.ready
	ws.outbox = nil
	ws.ready = ws.spareReady
	ws.spareReady = nil
	if ws.outboxSize > 0 {
		ws.outboxSize = 0
		ws.outboxDrained.Notify()
	}
	if !now.IsZero() {
		for _, w := range ws.open {
			if w.live && !w.queued && w.isDue(now) {
				w.queued = true
				ready = append(ready, w)
			}
		}
	}
	n := 0
	for _, w := range ready {
		w.queued = false
		if w.live {
			ready[n] = w
			n++
		}
	}
	clear(ready[n:])
	return out, ready[:n]
}

// eventsKey is the key by which collect finds watches that have the same events to
// send: they have the same glob, first event and number of events.
type eventsKey struct {
	glob  string
	first *sharedEvent
	n     int
}

// collect pops the events of the watches in ready. Watches with the same events
// share a message. A lagging watch starts to catch up, and the sender must not use
// it until it is live again. collect returns the other watches, in the memory of
// ready.
func (ws *watchSet) collect(ready []*watcher, covered int64) (live []*watcher, list []message) {
	live, list = ready[:0], ws.spareList
	var by map[eventsKey]int // index in list; nil for a single watch
	if len(ready) > 1 {
		by = map[eventsKey]int{}
	}
	for _, w := range ready {
		all, events, lagging, err := w.popEvents()
		if err != nil {
			w.set.closeWatch(w.id, w.toError(err))
			continue
		}
		if lagging {
			w.startCatchUp()
			continue
		}
		live = append(live, w)
		w.popped = all
		if len(events) > 0 {
			w.cursor = events[len(events)-1].Rev
			k := eventsKey{w.glob.String(), events[0], len(events)}
			if i, ok := by[k]; ok {
				list[i].ids = append(list[i].ids, w.id)
			} else {
				if by != nil {
					by[k] = len(list)
				}
				list = append(list, message{ids: w.ids, kind: doozerpb.WatchResponse_EVENTS, events: events})
			}
		}
		w.cursor = max(w.cursor, covered)
	}
	return live, list
}

// startCatchUp lets w catch up on its own goroutine.
func (w *watcher) startCatchUp() {
	ws := w.set
	ws.mu.Lock()
	w.live = false
	closed := w.closed
	ws.mu.Unlock()
	if !closed {
		ws.spawn(func() { w.goLive(w.catchUp()) })
	}
}
