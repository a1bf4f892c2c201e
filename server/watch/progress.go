package watch

import (
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// marksPerSecond is the rate of progress marks above which a node lengthens the
// intervals of the watches that allow it. Each mark costs a write to a socket, which
// is most of what an idle watch costs.
const marksPerSecond = 500

// progressInterval returns the time between two progress marks of a watch. On a
// crowded node, it is a whole number of seconds, so that streams share their ticks.
func (h *Hub) progressInterval(req *doozerpb.WatchRequest) time.Duration {
	asked, streams := h.Limits.Progress(req.ProgressMs), h.streams.Load()
	if streams <= marksPerSecond {
		return asked
	}
	needed := time.Duration((streams+marksPerSecond-1)/marksPerSecond) * time.Second
	return max(asked, min(needed, time.Duration(req.MaxProgressMs)*time.Millisecond))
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
func (t *watchSet) progressMarks(live []*watcher, now time.Time) []*message {
	if now.IsZero() {
		return nil
	}
	type mark struct {
		rev int64
		ms  uint32
	}
	var list []*message
	by := map[mark]*message{}
	for _, m := range live {
		if !m.isDue(now) {
			continue
		}
		m.interval = t.hub.progressInterval(m.req)
		m.nextProgress = now.Add(m.interval)
		k := mark{m.cursor, m.progressMs()}
		x := by[k]
		if x == nil {
			x = &message{kind: doozerpb.WatchResponse_PROGRESS, rev: k.rev, progressMs: k.ms}
			by[k] = x
			list = append(list, x)
		}
		x.ids = append(x.ids, m.id)
	}
	t.updateMinInterval()
	return list
}

// updateMinInterval sets minInterval from the open watches.
func (t *watchSet) updateMinInterval() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.minInterval = t.hub.Limits.WatchProgress
	for _, m := range t.open {
		t.minInterval = min(t.minInterval, m.interval)
	}
}

// isDue reports whether the next progress mark should be sent at now instead of
// waiting for the next tick.
func (m *watcher) isDue(now time.Time) bool { return m.nextProgress.Sub(now) < m.interval/2 }

// progressMs returns WatchResponse.progress_ms for a progress mark of m.
func (m *watcher) progressMs() uint32 {
	if m.req.MaxProgressMs == 0 {
		return 0
	}
	return uint32(m.interval.Milliseconds())
}
