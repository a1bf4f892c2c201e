package watch

import (
	"container/list"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/store"
)

// publishVisits bounds the work of the applier for one log entry (about 50 ms; a visit is as in
// store.Scan). Only slow globs and large entries together reach it. The watches then match the
// remaining changes themselves, when they read the history.
const publishVisits = 1 << 19

// maxSpare is the capacity of the largest empty list of events that is kept for reuse.
const maxSpare = 256

// feed has the subscriptions with the same glob. The hub matches a change once for all of
// them. Its fields are guarded by Hub.mu.
type feed struct {
	glob *store.Glob
	subs list.List // of *subscription

	// The matches of the current publish. If overflow is set, some are missing.
	matches    []*sharedEvent
	matchBytes int
	overflow   bool
}

// feedEntry is the place of a subscription in a feed.
type feedEntry struct {
	feed    *feed
	element *list.Element
}

// join adds s to the feed of g. The caller holds h.mu.
func (h *Hub) join(s *subscription, g *store.Glob) feedEntry {
	f := h.feeds[g.String()]
	if f == nil {
		f = &feed{glob: g}
		h.feeds[g.String()] = f
		h.index.Add(g, f)
	}
	return feedEntry{f, f.subs.PushBack(s)}
}

// leave undoes join. The caller holds h.mu.
func (h *Hub) leave(m feedEntry) {
	f := m.feed
	f.subs.Remove(m.element)
	if f.subs.Len() == 0 {
		delete(h.feeds, f.glob.String())
		h.index.Remove(f.glob, f)
	}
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
	if len(h.feeds) > 0 {
		h.overflowNear(h.match(events))
		for _, f := range h.touched {
			f.flush()
		}
		clear(h.touched)
		h.touched = h.touched[:0]
	}
	h.rev.Store(events[len(events)-1].Rev)
}

// match appends events to the lists of the matching feeds. It returns the events for
// which publishVisits was not enough.
func (h *Hub) match(events []*store.Event) (rest []*store.Event) {
	var e *store.Event
	var shared *sharedEvent // e, created for the first match
	add := func(f *feed) {
		h.touch(f)
		if len(f.matches) == h.Limits.WatchEvents {
			f.overflow = true
			return
		}
		if shared == nil {
			shared = newSharedEvent(e)
		}
		f.matches = append(f.matches, shared)
		f.matchBytes += shared.size
	}
	visits := publishVisits
	for i := range events {
		e = events[i]
		shared = nil
		visits = h.index.MatchWithin(e.Path(), visits, add)
		if visits <= 0 {
			return events[i:]
		}
	}
	return nil
}

// overflowNear sets overflow in each feed whose glob may match one of events, because the
// path begins like the glob.
func (h *Hub) overflowNear(events []*store.Event) {
	if len(events) == 0 {
		return
	}
	paths := make([]string, len(events))
	for i, e := range events {
		paths[i] = e.Path()
	}
	slices.Sort(paths)
	for pattern, f := range h.feeds {
		prefix := pattern
		if i := strings.IndexAny(pattern, "*?"); i >= 0 {
			prefix = pattern[:i]
		}
		if i, _ := slices.BinarySearch(paths, prefix); i < len(paths) && strings.HasPrefix(paths[i], prefix) {
			h.touch(f)
			f.overflow = true
		}
	}
}

// touch adds f to h.touched, unless the current publish has already changed f.
func (h *Hub) touch(f *feed) {
	if len(f.matches) == 0 && !f.overflow {
		h.touched = append(h.touched, f)
	}
}

// flush passes the matches to the subscriptions.
func (f *feed) flush() {
	replaced := f.replaced()
	for element := f.subs.Front(); element != nil; element = element.Next() {
		element.Value.(*subscription).push(f, replaced)
	}
	f.matches = emptied(f.matches)
	f.matchBytes = 0
	f.overflow = false
}

// emptied returns an empty list with the memory of events, unless that is large.
func emptied(events []*sharedEvent) []*sharedEvent {
	if cap(events) > maxSpare {
		return nil
	}
	clear(events)
	return events[:0]
}
