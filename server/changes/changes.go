// Package changes (internal to doozer) reads the history in messages, for logs and watches on
// all ports.
package changes

import (
	"slices"
	"sync"

	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// decodedBytes is the memory of a change as a protobuf message, apart from its strings and its
// value, which it shares with the store.
const decodedBytes = 200

// Memory returns the bytes that events need as a message, both encoded and decoded.
func Memory(events []*store.Event) int {
	n := 0
	for _, e := range events {
		n += wire.EventSize(e) + decodedBytes
	}
	return n
}

// lists has the scratch space of Next. Growing a list for each reader of a large rev would make
// it help the garbage collector while it holds the state's lock.
var lists = sync.Pool{New: func() any { return new([]*store.Event) }}

// Next returns the next changes of span that g matches, and advances span. They are whole revs,
// and about as many as fit into a message. more is false when span is complete.
//
// A rev that fills a message by itself is returned alone. So all readers get the same message
// for it, wherever they began, and can share it.
//
// Next calls view once to acquire the state's lock. It matches g afterwards, because a slow
// glob and a large rev would delay writes.
func Next(view func(func(state.View)), g *store.Glob, span *store.Span, l *quota.Limits) (events []*store.Event, more bool, err *store.Error) {
	span.Unmatched = true
	list := lists.Get().(*[]*store.Event)
	defer func() {
		clear(*list)
		*list = (*list)[:0]
		lists.Put(list)
	}()
	view(func(v state.View) {
		more, err = v.Events(g, span, func(e *store.Event) bool {
			*list = append(*list, e)
			return true
		})
	})
	if err != nil {
		return nil, false, err
	}
	candidates := *list
	size := 0
	for len(candidates) > 0 {
		rev := candidates[0].Rev
		matches, rest := matchRev(g, candidates)
		revSize := 0
		for _, e := range matches {
			revSize += wire.EventSize(e)
		}
		alone := revSize >= l.MessageBytes || len(matches) > l.WatchEvents
		if len(events) > 0 && (alone || size >= l.MessageBytes) {
			span.From = rev
			return events, true, nil
		}
		if alone {
			span.From = rev + 1
			return slices.Clone(matches), more || len(rest) > 0, nil
		}
		events = append(events, matches...)
		size += revSize
		candidates = rest
	}
	return events, more, nil
}

// matchRev returns the changes of the first rev in list that g matches, and the later revs. It
// reuses the memory of list.
func matchRev(g *store.Glob, list []*store.Event) (matches, rest []*store.Event) {
	n := 1
	for n < len(list) && list[n].Rev == list[0].Rev {
		n++
	}
	return slices.DeleteFunc(list[:n], func(e *store.Event) bool { return !g.Match(e.Path()) }), list[n:]
}
