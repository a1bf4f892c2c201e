package etcd

import (
	"context"
	"slices"
	"time"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/changes"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// This file finds the events of a watch. They come from its subscription or, if that has
// overflowed, from the history. A watch holds no events while it waits for its stream.

// follow sends the events of w until ctx is done or the watch fails.
func (ws *watchStream) follow(ctx context.Context, w *watch) {
	tick := time.NewTicker(advanceEvery)
	defer tick.Stop()
	checked := time.Now()
	for ctx.Err() == nil {
		ws.mu.Lock()
		err := ws.advance(ctx, w)
		if err == nil && time.Since(checked) >= checkRightsEvery {
			checked = time.Now()
			err = mayRead(ws.admission.Permit(ws.ctx), w.keys)
		}
		if err != nil {
			ws.handleError(w, err)
		}
		behind := w.next <= w.historyUntil
		ws.mu.Unlock()
		if err != nil {
			return
		}
		if behind {
			continue
		}
		select {
		case <-w.sub.Ready:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// advance sends the next events of w.
func (ws *watchStream) advance(ctx context.Context, w *watch) error {
	if w.next <= w.historyUntil {
		return ws.readHistory(ctx, w, w.historyUntil)
	}
	if err := ws.checkQuarantine(); err != nil {
		return err
	}
	events, rev, lagged := w.sub.Next()
	if lagged {
		w.historyUntil = rev
		return nil
	}
	return ws.deliverUpTo(w, rev, events, nil)
}

// readHistory sends the next events of w up to the rev end, as many as fit into a message.
func (ws *watchStream) readHistory(ctx context.Context, w *watch, end int64) error {
	if err := ws.checkQuarantine(); err != nil {
		return err
	}
	ws.awaitIdle() // the previous response may be waiting for the same memory
	view := func(fn func(state.View)) { ws.cfg.State.ViewFor(access.OpenCaller(""), fn) }
	var span store.Span
	var events []*store.Event
	var failure *store.Error
	room := ws.admission.NewReservation(ctx)
	defer room.Release()
	err := room.Fill(ctx, func() bool {
		span = store.Span{From: w.next, To: end}
		events, _, failure = changes.Next(view, w.glob, &span, &ws.limits)
		if !room.Try(changes.Memory(events) + len(events)*eventOverhead) {
			events = nil
			return false
		}
		return true
	})
	if err != nil {
		return err
	}
	if failure != nil {
		return storeError(failure)
	}
	grant := room.ToGrant(nil)
	defer grant.Release()
	ws.granted = 0
	err = ws.deliverUpTo(w, span.From-1, events, grant)
	if grant != nil {
		ws.awaitIdle()
		grant.Shrink(ws.granted) // only the encoded responses remain, however slowly they are read
	}
	return err
}

// deliverUpTo sends the changes of w up to rev, in a response for each of their revs. grant
// covers the memory of the responses, or is nil.
func (ws *watchStream) deliverUpTo(w *watch, rev int64, list []*store.Event, grant *quota.Grant) error {
	for len(list) > 0 {
		n := 1
		for n < len(list) && list[n].Rev == list[0].Rev {
			n++
		}
		if list[0].Rev >= w.next { // the subscription may repeat changes from the history
			events, err := ws.events(w, list[:n])
			if err != nil {
				return err
			}
			ws.deliver(w, list[0].Rev, events, grant)
		}
		list = list[n:]
	}
	ws.deliver(w, rev, nil, nil)
	return nil
}

// events converts the changes of one rev that w asks for.
func (ws *watchStream) events(w *watch, list []*store.Event) (events []*mvccpb.Event, err error) {
	for _, c := range list {
		key := etcdfile.Key(c.Path())
		filter := pb.WatchCreateRequest_NOPUT
		if c.Del() {
			filter = pb.WatchCreateRequest_NODELETE
		}
		if key == nil || !w.keys.has(key) || slices.Contains(w.Filters, filter) {
			continue
		}
		ev := &mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: &mvccpb.KeyValue{Key: key, ModRevision: c.Rev}}
		if !c.Del() {
			ev.Type = mvccpb.Event_PUT
			ev.Kv = keyValue(key, fileOf(c))
		}
		if w.PrevKv && ev.Kv.Version != 1 {
			f, err := ws.fileAt(ws.ctx, c.Path(), c.Rev-1)
			if err != nil {
				return nil, err
			}
			ev.PrevKv = keyValue(key, f)
		}
		events = append(events, ev)
	}
	return events, nil
}
