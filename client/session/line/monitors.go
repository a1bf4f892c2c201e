package line

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sleep"
)

// monitors watch the sessions ahead of an entry in order to notice when they
// expire. They keep running between two waits, so that the expiry timeouts of
// several dead sessions run concurrently. Only the goroutine of Enter changes the
// fields.
type monitors struct {
	st session.Store
	// died receives a report when a session is gone, and reports when it starts or
	// stops sending heartbeats.
	died    chan report
	reports chan report
	// watched holds the monitor of each session, by id.
	watched map[string]monitor
	// depth limits the number of sessions that are watched, starting with the
	// nearest.
	depth int
	// probe is the session whose first report decides whether depth grows, or "". It is
	// watched even after its entry is gone. Otherwise the wait for a report would restart
	// whenever another client deletes a dead entry.
	probe string
	// waited is the time that the entry had already waited when the first monitor
	// started.
	waited time.Duration
	wg     sync.WaitGroup
}

// A monitor holds what is known about one session. The zero value knows nothing.
type monitor struct {
	cancel context.CancelFunc
	// alive and silent hold the last report. Both are false before the first.
	alive  bool
	silent bool
	// gone is set when session.AwaitOwner has returned.
	gone bool
	file fileState
}

// A report is news of a session from the goroutine that watches it.
type report struct {
	id    string
	alive bool
	file  fileState
}

// fileState sums up the reads of a session's file by one monitor.
type fileState int

const (
	neverSeen fileState = iota
	present
	deleted
)

// A witness is the store through which session.AwaitOwner reads one session's file.
type witness struct {
	session.Store
	file fileState
}

// Get reads the file, and notes whether it exists.
func (w *witness) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	f, err := w.Store.Get(ctx, path, opts...)
	if err == nil {
		w.file = present
	} else if w.file == present && errors.Is(err, client.ErrNotExist) {
		w.file = deleted
	}
	return f, err
}

const (
	// An entry waits for holderWatchDelay before it watches the session of a
	// holder, and for waiterWatchDelay before it watches the session of another
	// waiter. Most locks are released sooner, so usually no session needs to be
	// watched.
	holderWatchDelay = 100 * time.Millisecond
	waiterWatchDelay = time.Second
	// depthFactor is the factor by which depth grows when none of the watched
	// sessions is alive.
	depthFactor = 8
)

func newMonitors(st session.Store) *monitors {
	return &monitors{
		st:      st,
		died:    make(chan report),
		reports: make(chan report),
		watched: make(map[string]monitor),
		depth:   1,
	}
}

// update selects the sessions ahead to watch. The first holders entries hold the lock.
//
// If the nearest waiter is known to be alive, it is the only one, because its client watches the
// sessions ahead of it. Otherwise depth limits the number of watched entries. A live session among
// them does not shorten that list, because its entry may have left.
//
// depth grows when all watched sessions are silent or one has died. If a machine with many sessions
// dies, their expiry timeouts then run concurrently instead of one after the other.
//
// A holder watches no session. So if update gets past the waiters, it watches all holders.
func (m *monitors) update(ahead []Entry, holders int) {
	first := m.adjustDepth(ahead, holders)
	after := holderWatchDelay
	if holders < len(ahead) && m.depth == 1 {
		after = waiterWatchDelay
	}
	m.watchOnly(ahead[first:], after-m.waited)
}

// adjustDepth updates depth and probe, and returns the index of the furthest entry to watch.
func (m *monitors) adjustDepth(ahead []Entry, holders int) int {
	for i := len(ahead) - 1; i >= holders; i-- {
		id := ahead[i].Session
		w := m.watched[id]
		switch {
		case id == "": // it does not expire
		case w.alive && i == len(ahead)-1:
			m.probe = ""
			return i
		case w.alive:
			m.probe = ""
			return min(i, max(0, len(ahead)-m.depth))
		case len(ahead)-i < m.depth:
		case w.silent, w.gone:
			m.deepen()
		default:
			m.probe = cmp.Or(m.probe, id)
			return i
		}
	}
	m.probe = ""
	return 0
}

// deepen increases depth. The next update selects a new probe.
func (m *monitors) deepen() {
	m.depth *= depthFactor
	m.probe = ""
}

// record takes note of a report.
func (m *monitors) record(r report) {
	w, ok := m.watched[r.id]
	if !ok {
		return
	}
	w.alive = r.alive
	w.silent = !r.alive
	w.file = r.file
	m.watched[r.id] = w
	if r.id != m.probe {
		return
	}
	m.probe = ""
	if !r.alive {
		m.deepen()
	}
}

// watchOnly watches the probe, the sessions of list, and no others. after is the delay
// before new monitors start.
func (m *monitors) watchOnly(list []Entry, after time.Duration) {
	want := make(map[string]bool, len(list))
	for _, e := range list {
		if e.Session != "" {
			want[e.Session] = true
		}
	}
	for id := range m.watched {
		if !want[id] && id != m.probe {
			m.stop(id)
		}
	}
	for id := range want {
		if _, ok := m.watched[id]; !ok {
			ctx, cancel := context.WithCancel(context.Background())
			m.watched[id] = monitor{cancel: cancel}
			m.wg.Go(func() { m.watch(ctx, id, after) })
		}
	}
}

func (m *monitors) watch(ctx context.Context, id string, after time.Duration) {
	if after > 0 && sleep.For(ctx, after) != nil {
		return
	}
	st := &witness{Store: m.st}
	send := func(to chan<- report, alive bool) {
		select {
		case to <- report{id, alive, st.file}:
		case <-ctx.Done():
		}
	}
	err := session.AwaitOwner(ctx, st, id, func(alive bool) { send(m.reports, alive) })
	if err == nil {
		send(m.died, false)
	}
}

// recordEnd takes note that a session is gone.
func (m *monitors) recordEnd(r report) {
	if w, ok := m.watched[r.id]; ok {
		w.gone = true
		w.file = r.file
		m.watched[r.id] = w
	}
	if r.id == m.probe {
		m.probe = ""
	}
}

// removable returns the nearest session whose entries may be deleted, or "".
//
// If the session of a live holder is deleted by hand, the holder needs time to stop. A monitor
// that has seen the file waits for that. One that started too late knows nothing, so it leaves
// the entries to a waiter in between, unless all of those seem dead.
func (m *monitors) removable(ahead []Entry, holders int) string {
	waiterBetween := false
	for i, e := range slices.Backward(ahead) {
		w := m.watched[e.Session]
		if w.gone && (w.file != neverSeen || !waiterBetween) {
			return e.Session
		}
		seemsDead := w.silent && w.file == present // without a file, a live owner is silent too
		if i >= holders && e.Session != "" && !seemsDead {
			waiterBetween = true
		}
	}
	return ""
}

// remove stops the monitor of a session that is gone, and increases depth. If the
// session's entries still exist, the next update starts another monitor.
func (m *monitors) remove(id string) {
	m.stop(id)
	if m.depth < MaxLimit {
		m.deepen()
	}
}

// stop stops the monitor of a watched session.
func (m *monitors) stop(id string) {
	m.watched[id].cancel()
	delete(m.watched, id)
}

// close stops all monitors and waits for their goroutines.
func (m *monitors) close() {
	for id := range m.watched {
		m.stop(id)
	}
	m.wg.Wait()
}
