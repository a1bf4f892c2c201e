package watch

import (
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// A node with more than crowdStreams streams is crowded. A program usually has two: one
// for its calls, and one for its watches.
const (
	crowdStreams       = 1000
	maxCrowdedInterval = 5 * time.Second
)

// CountStream counts a stream toward CrowdedProgressInterval until done is called. The hub counts
// the streams of watches itself.
func (h *Hub) CountStream() (done func()) {
	h.streams.Add(1)
	return func() { h.streams.Add(-1) }
}

// CrowdedProgressInterval returns SelfResponse.progress_ms: zero, or on a crowded node a second for
// every crowdStreams streams, up to maxCrowdedInterval.
func (h *Hub) CrowdedProgressInterval() time.Duration {
	return min(h.uncappedProgressInterval(), maxCrowdedInterval)
}

// uncappedProgressInterval is CrowdedProgressInterval without a limit. It is a whole number of
// seconds, so that streams share their ticks.
func (h *Hub) uncappedProgressInterval() time.Duration {
	streams := h.streams.Load()
	if streams <= crowdStreams {
		return 0
	}
	return time.Duration((streams+crowdStreams-1)/crowdStreams) * time.Second
}

// progressInterval returns the time between two progress marks of a watch. A crowded
// node lengthens it if the watch allows that. Each mark costs a write to a socket, which
// is most of what an idle watch costs. But marks also advance the position of a watch, and a
// position outside the history ends a watch that can't resync.
func (h *Hub) progressInterval(req *doozerpb.WatchRequest) time.Duration {
	allowed := time.Duration(req.MaxProgressMs) * time.Millisecond
	requested := h.Limits.Progress(req.ProgressMs)
	longer := min(h.uncappedProgressInterval(), allowed)
	if longer <= requested || req.NoResync && h.historyIsShort() {
		return requested
	}
	return longer
}

// shortHistory is the reach of the history below which rare marks are a risk. If its node hangs, a
// client that allows them resumes from a position that is 11 s old.
const shortHistory = time.Minute

// historyIsShort reports whether the store has dropped a change of the last shortHistory.
func (h *Hub) historyIsShort() bool {
	var reach store.Reach
	h.Machine.View(func(st *store.Store) { reach = st.Reach(nil) })
	return h.Now().Sub(time.Unix(0, reach.Time)) < shortHistory
}

// tickPhases is the number of times in an interval at which streams send their
// progress marks. Waking a processor costs more than sending a mark, so the streams
// of a node wake together. With only one such time, the burst would delay calls.
const tickPhases = 10

// untilTick returns the time from now to the next tick of a stream. It is at most
// interval.
func untilTick(now time.Time, interval time.Duration) time.Duration {
	return interval - time.Duration(now.UnixNano())%max(interval/tickPhases, 1)
}

// progressMarks returns the progress marks that are due, and sets the intervals
// until the next ones. Watches with equal marks share a message.
func (ws *watchSet) progressMarks(live []*watcher, now time.Time) []*message {
	if now.IsZero() {
		return nil
	}
	type mark struct {
		rev int64
		ms  uint32
	}
	var list []*message
	by := map[mark]*message{}
	for _, w := range live {
		if !w.isDue(now) {
			continue
		}
		w.interval = ws.hub.progressInterval(w.req)
		w.nextProgress = now.Add(w.interval)
		k := mark{w.cursor, w.progressMs()}
		m := by[k]
		if m == nil {
			m = &message{kind: doozerpb.WatchResponse_PROGRESS, rev: k.rev, progressMs: k.ms}
			by[k] = m
			list = append(list, m)
		}
		m.ids = append(m.ids, w.id)
	}
	ws.updateMinInterval()
	return list
}

// updateMinInterval sets minInterval from the open watches.
func (ws *watchSet) updateMinInterval() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.minInterval = ws.hub.Limits.WatchProgress
	for _, w := range ws.open {
		ws.minInterval = min(ws.minInterval, w.interval)
	}
}

// isDue reports whether the next progress mark should be sent at now instead of
// waiting for the next tick.
func (w *watcher) isDue(now time.Time) bool { return w.nextProgress.Sub(now) < w.interval/2 }

// progressMs returns WatchResponse.progress_ms for a progress mark of w.
func (w *watcher) progressMs() uint32 {
	if w.req.MaxProgressMs == 0 {
		return 0
	}
	return uint32(w.interval.Milliseconds())
}
