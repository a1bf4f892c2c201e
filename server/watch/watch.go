package watch

import (
	"context"
	"errors"
	"slices"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/changes"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// watcher is a watch of a watchSet. Only one goroutine at a time uses it: its own
// until it is live, and then the sender.
//
// It reads the changes after cursor from its queue in the hub or, after the queue
// has overflowed, from the store's history. To avoid gaps when it switches back, it
// lets the queue fill again before it reads the end of the history. To avoid
// duplicates, it drops queued events up to cursor.
type watcher struct {
	hub    *Hub
	set    *watchSet
	id     uint64
	ids    []uint64 // only id, for messages to this watch alone. Never modified
	req    *doozerpb.WatchRequest
	glob   *store.Glob
	ctx    context.Context
	cancel context.CancelFunc // of ctx
	share  *quota.Share       // share that the watch counts against while it is open

	// Guarded by watchSet.mu.
	sub    *subscription // nil until the watch starts
	live   bool          // the sender serves it from its queue
	queued bool          // it is in watchSet.ready
	closed bool          // closeWatch has ended it

	// All changes up to cursor that the caller asked for were delivered.
	cursor int64
	spare  []*sharedEvent // memory for the next popAll
	rules  *access.Table  // rules that last permitted the watch; nil before the first check
	permit access.Permit  // the caller's rights by rules
	// needsSnapshot is set when the caller may read other files than before, so that it
	// needs a snapshot.
	needsSnapshot bool

	// Only the sender changes these, and only while the watch is live.
	interval     time.Duration // between progress marks
	nextProgress time.Time
	popped       []*sharedEvent
}

// parse validates the request.
func (w *watcher) parse() *doozerpb.Error {
	req := w.req
	glob, err := store.CompileGlob(req.Glob)
	if err != nil {
		return wire.ErrorOf(err)
	}
	if req.Snapshot && req.From != 0 || req.From < 0 {
		return wire.Errorf(doozerpb.Code_BAD_REQUEST, "from and snapshot exclude each other, and from can't be negative")
	}
	w.glob = glob
	return nil
}

// errTooLate ends a watch that doesn't accept a RESYNC.
var errTooLate = errors.New("watch: the history no longer has the next change for the watch")

// toError converts an error of start or catchUp to one for the caller.
func (w *watcher) toError(err error) *doozerpb.Error {
	switch sent, isSent := errors.AsType[*wireError](err); {
	case isSent:
		return sent.e
	case errors.Is(err, errTooLate):
		e := wire.Errorf(doozerpb.Code_TOO_LATE, "the history no longer has all changes after rev %d", w.cursor)
		reach := w.reach()
		e.Rev, e.OldestTime = reach.Oldest, reach.Time
		return e
	default:
		return nil // the stream is broken or was canceled
	}
}

// reach returns how far back the watched files can be read. If the caller has lost the right
// to them, the result is zero, and the next read fails.
func (w *watcher) reach() (r store.Reach) {
	w.hub.Machine.ViewFor(w.set.who, func(v state.View) { r, _ = v.Reach(w.glob) })
	return r
}

// wireError wraps an Error of the protocol as a Go error.
type wireError struct{ e *doozerpb.Error }

// Error implements error.
func (we *wireError) Error() string { return we.e.Message }

// start sends the first message and the snapshot, if requested. The subscription
// already exists, so changes after any rev that start reads will be queued.
func (w *watcher) start() error {
	if err := w.checkRights(); err != nil {
		return err
	}
	if w.req.Snapshot {
		return w.snapshot(doozerpb.WatchResponse_PROGRESS)
	}
	w.hub.Machine.ViewFor(w.set.who, func(v state.View) { w.cursor = v.Rev() })
	if w.req.From == 0 {
		return w.sendMark(doozerpb.WatchResponse_PROGRESS, w.cursor)
	}
	behind := w.req.From-1 < w.cursor
	w.cursor = w.req.From - 1
	if err := w.sendMark(doozerpb.WatchResponse_PROGRESS, w.cursor); err != nil {
		return err
	}
	switch oldest := w.reach().Oldest; {
	case w.cursor < oldest:
		return w.resync()
	case behind:
		return w.catchUp()
	}
	return nil
}

// popEvents empties the queue. The result all has the popped events, and events has
// only the ones with revs above cursor. catchUp or a snapshot may already have
// delivered the earlier events, because the queue fills while they read. Pass all
// to recycle after use. popEvents calls checkRights, and returns its error. It does
// so after emptying the queue, because a change of the access rules takes effect
// before later events are queued.
func (w *watcher) popEvents() (all, events []*sharedEvent, lagging bool, err error) {
	all, lagging = w.sub.popAll(w.spare)
	if err := w.checkRights(); err != nil {
		return nil, nil, false, err
	}
	w.spare = nil
	events = all
	for len(events) > 0 && events[0].Rev <= w.cursor {
		events = events[1:]
	}
	if w.needsSnapshot {
		return all, nil, true, nil
	}
	if w.permit.HidesAny() {
		events = slices.DeleteFunc(events, func(e *sharedEvent) bool { return w.permit.Hides(e.Path()) })
	}
	return all, events, lagging, nil
}

// checkRights returns an error if the current access rules don't allow the watch. It
// sets needsSnapshot if they have other exceptions than before.
func (w *watcher) checkRights() error {
	t := w.hub.Machine.Rules()
	if until := w.permit.Expires(); t == w.rules && (until.IsZero() || time.Now().Before(until)) {
		return nil
	}
	permit := t.Permit(w.set.who)
	if err := permit.CheckGlob(w.glob); err != nil {
		return &wireError{wire.ErrorOf(err)}
	}
	w.needsSnapshot = w.needsSnapshot || w.rules != nil && permit.Exceptions() != w.permit.Exceptions()
	w.rules, w.permit = t, permit
	return nil
}

func (w *watcher) recycle(all []*sharedEvent) { w.spare = emptied(all) }

// wholeRevs returns how many of events to send in a message of about the given
// size, without splitting a rev. events must not be empty.
func wholeRevs(events []*sharedEvent, bytes int) int {
	size := 0
	for i, e := range events {
		if size >= bytes && e.Rev != events[i-1].Rev {
			return i
		}
		size += e.size
	}
	return len(events)
}

// catchUp reads the store's history to deliver the changes that the queue has
// dropped, or resyncs if the history no longer has them. It lets the queue fill
// again only when little remains to be read. Otherwise the queue would overflow
// again while the watch reads, and the hub's work would be wasted. A watch that is
// slower than the writers stays in catchUp and costs the hub nothing.
func (w *watcher) catchUp() error {
	if w.needsSnapshot {
		w.needsSnapshot = false
		return w.resync()
	}
	resumed := false
	for {
		if !resumed && w.hub.Machine.Rev()-w.cursor <= int64(w.hub.Limits.PageEntries) {
			w.sub.resume()
			resumed = true
		}
		// Load the rev after resume: later changes will be queued.
		end := w.hub.Machine.Rev()
		if resumed && w.cursor >= end {
			w.sub.onWake()
			return nil
		}
		err := w.readHistory(end)
		if errors.Is(err, errTooLate) {
			return w.resync()
		}
		if err != nil {
			return err
		}
	}
}

// readHistory reads the next changes after cursor, up to end, from the store's
// history, and sends them. It returns errTooLate if the history no longer has the changes.
func (w *watcher) readHistory(end int64) error {
	view := func(fn func(state.View)) { w.hub.Machine.ViewFor(w.set.who, fn) }
	from := w.cursor + 1
	var span store.Span
	err := w.sendRead(doozerpb.WatchResponse_EVENTS, 0, func() ([]*store.Event, *store.Error) {
		span = store.Span{From: from, To: end}
		events, _, e := changes.Next(view, w.glob, &span, w.hub.Limits)
		return events, e
	})
	if err != nil {
		return err
	}
	w.cursor = max(w.cursor, span.From-1)
	return w.interrupted()
}

// interrupted returns an error if a watch that is catching up or sending a snapshot
// must end.
func (w *watcher) interrupted() error {
	select {
	case <-w.hub.Serving.Done():
		return &wireError{wire.Stopping()}
	case <-w.hub.Machine.QuarantineBegun():
		return &wireError{w.hub.quarantineError()}
	default:
		return w.ctx.Err()
	}
}

// resync starts over with a snapshot, or returns errTooLate if the caller doesn't
// accept one.
func (w *watcher) resync() error {
	if w.req.NoResync {
		return errTooLate
	}
	return w.snapshot(doozerpb.WatchResponse_RESYNC)
}

// snapshot sends a message of kind first and then all files at the current rev. The
// store can change between the messages. If the rev drops out of the history before
// the snapshot is complete, snapshot starts over with a RESYNC.
func (w *watcher) snapshot(first doozerpb.WatchResponse_Kind) error {
	for {
		if first == doozerpb.WatchResponse_RESYNC {
			w.hub.Counters.Resyncs.Add(1)
		}
		w.sub.resume()
		rev := w.hub.Machine.Rev()
		if err := w.sendMark(first, rev); err != nil {
			return err
		}
		err := w.sendFiles(rev)
		if err == nil {
			w.cursor = rev
			w.sub.onWake()
			return w.sendMark(doozerpb.WatchResponse_SNAPSHOT_END, rev)
		}
		if !errors.Is(err, errTooLate) || w.req.NoResync {
			w.cursor = rev
			return err
		}
		first = doozerpb.WatchResponse_RESYNC
	}
}

// sendFiles sends all files at rev.
func (w *watcher) sendFiles(rev int64) error {
	if rev == 0 {
		return nil // no file exists at rev 0, and Scan.Rev 0 would mean the latest rev
	}
	var scan store.Scan
	for more := true; more; {
		after := scan.After
		err := w.sendRead(doozerpb.WatchResponse_SNAPSHOT, rev, func() (files []*store.Event, e *store.Error) {
			scan = store.Scan{Rev: rev, After: after}
			files, more, e = w.readFiles(&scan)
			return files, e
		})
		if err == nil {
			err = w.interrupted()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readFiles acquires the lock once and reads the next files, for one message.
func (w *watcher) readFiles(scan *store.Scan) (files []*store.Event, more bool, e *store.Error) {
	size := 0
	w.hub.Machine.ViewFor(w.set.who, func(v state.View) {
		more, e = v.Find(w.glob, scan, func(file *store.Event) bool {
			if size >= w.hub.Limits.MessageBytes || len(files) >= w.hub.Limits.PageEntries {
				return false
			}
			files = append(files, file)
			size += wire.EventSize(file)
			return true
		})
	})
	return files, more, e
}

// finder reads the events of one message from the store. It may be called again for the same
// message, and on another goroutine.
type finder func() ([]*store.Event, *store.Error)

// sendRead sends the events that find returns, if there are any. rev is the rev of the message,
// or 0 for the last event's. After an error, find may still be running.
//
// The sender calls find, when it is ready to send. So a stream has one such message at a time,
// however many of its watches read, and no memory waits where a stalled client goes unnoticed.
func (w *watcher) sendRead(kind doozerpb.WatchResponse_Kind, rev int64, find finder) error {
	ws := w.set
	if ws.single || ws.manual {
		m, err := w.read(kind, rev, find)
		if m == nil {
			return err
		}
		return w.send(m)
	}
	select {
	case ws.readSlots <- struct{}{}:
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
	defer func() { <-ws.readSlots }()
	done := make(chan error, 1)
	err := w.send(&message{read: func() *message {
		m, err := w.read(kind, rev, find)
		done <- err
		return m
	}})
	if err != nil {
		return err
	}
	select {
	case err := <-done:
		return err
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
}

// read returns the message for sendRead, or nil. Only the sender calls it.
func (w *watcher) read(kind doozerpb.WatchResponse_Kind, rev int64, find finder) (*message, error) {
	var e *store.Error
	b, err := w.hub.batches.read(w.ctx, w.set.reserved, func() (events []*store.Event) {
		events, e = find()
		if e != nil {
			return nil
		}
		return events
	})
	switch {
	case err != nil:
		return nil, err
	case e != nil && e.Code == store.TooLate:
		return nil, errTooLate
	case e != nil:
		return nil, &wireError{wire.ErrorOf(e)}
	case len(b.events) == 0:
		return nil, nil
	}
	if kind == doozerpb.WatchResponse_EVENTS {
		rev = b.events[len(b.events)-1].Rev
		w.hub.Counters.Events.Add(uint64(len(b.events)))
	}
	return &message{ids: w.ids, kind: kind, rev: rev, batch: b}, nil
}

// sendMark sends a message without events.
func (w *watcher) sendMark(kind doozerpb.WatchResponse_Kind, rev int64) error {
	m := &message{ids: w.ids, kind: kind, rev: rev}
	if kind == doozerpb.WatchResponse_PROGRESS {
		m.progressMs = w.progressMs()
	}
	return w.send(m)
}

// send sends a message while the watch is not live. It blocks on the caller's flow
// control. Changes that are published meanwhile are queued, or make the watch lag.
func (w *watcher) send(m *message) error {
	ws := w.set
	if ws.single {
		return ws.sendAlone(m)
	}
	if err := ws.lockForMessage(w.ctx); err != nil {
		return err
	}
	ws.appendMessage(*m, markBytes)
	ws.mu.Unlock()
	return nil
}
