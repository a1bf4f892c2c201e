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
// fields, except news.
type monitors struct {
	st session.Store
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

	// news holds the latest report of each monitor until collect takes it, and hasNews signals
	// that. A monitor never waits for the waiter: after a gap between its reads, the expiry
	// timeout would restart.
	mu      sync.Mutex
	news    map[string]report // guarded by mu
	hasNews chan struct{}
}

// A monitor watches one session.
type monitor struct {
	cancel context.CancelFunc
	report // the last one that was collected
}

// A report holds what is known about a session. The zero value knows nothing.
type report struct {
	// alive and silent say whether it sends heartbeats.
	alive  bool
	silent bool
	// gone is set when session.AwaitOwner has returned.
	gone bool
	file fileState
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
		watched: make(map[string]monitor),
		depth:   1,
		news:    make(map[string]report),
		hasNews: make(chan struct{}, 1),
	}
}

// update selects the sessions ahead to watch. The first holders entries hold the lock.
//
// It starts with the nearest waiter, and stops at the first that is known to be alive, because its
// client watches the sessions ahead of it. But only the entry directly ahead is known to exist. So
// if a waiter further ahead ends the search, up to depthFactor entries stay watched.
//
// Until a live waiter is found, depth limits the number of watched entries. It grows when all of
// them are silent or one has died. If a machine with many sessions dies, their expiry timeouts then
// run concurrently instead of one after the other.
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
			kept := min(m.depth, depthFactor, len(ahead))
			return min(i, len(ahead)-kept)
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

// nextDepth returns what depth will be after the next update. It changes nothing.
func (m *monitors) nextDepth(ahead []Entry, holders int) int {
	trial := monitors{watched: m.watched, depth: m.depth}
	trial.adjustDepth(ahead, holders)
	return trial.depth
}

// deepen increases depth. The next update selects a new probe.
func (m *monitors) deepen() {
	m.depth *= depthFactor
	m.probe = ""
}

// publish leaves a report for collect. It runs on the goroutine of a monitor.
func (m *monitors) publish(id string, r report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.news[id] = r
	sleep.Wake(m.hasNews)
}

// collect takes note of the news. It reports whether the probe, or the session with the id
// nearest, has become silent.
func (m *monitors) collect(nearest string) (silent bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, r := range m.news {
		w, ok := m.watched[id]
		if !ok {
			continue
		}
		decisive := id == nearest || id == m.probe
		if decisive && r.silent && !w.silent {
			silent = true
		}
		w.report = r
		m.watched[id] = w
		if id == m.probe {
			m.probe = ""
			if r.silent {
				m.deepen()
			}
		}
	}
	clear(m.news)
	return silent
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
	var r report
	publish := func() {
		r.file = st.file
		m.publish(id, r)
	}
	err := session.AwaitOwner(ctx, st, id, func(alive bool) {
		r.alive = alive
		r.silent = !alive
		publish()
	})
	if err == nil {
		r.gone = true
		publish()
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
