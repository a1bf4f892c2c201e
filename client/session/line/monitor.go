package line

import (
	"context"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sleep"
)

// monitors watch the sessions ahead of an entry in order to notice when they
// expire. They keep running between two waits, so that the expiry timeouts of
// several dead sessions run concurrently. Only the goroutine of Enter changes the
// fields.
type monitors struct {
	st session.Store
	// died receives the ids of sessions that are gone. reports receives a report
	// when a session starts or stops sending heartbeats.
	died    chan string
	reports chan report
	// cancels stops the monitor of each watched session. alive holds the last
	// report on each.
	cancels map[string]context.CancelFunc
	alive   map[string]bool
	// depth limits the number of sessions that are watched, starting with the
	// nearest.
	depth int
	// waited is the time that the entry had already waited when the first monitor
	// started.
	waited time.Duration
	wg     sync.WaitGroup
}

// report says that a session has started or stopped sending heartbeats.
type report struct {
	id    string
	alive bool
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
		st: st, died: make(chan string), reports: make(chan report), cancels: make(map[string]context.CancelFunc),
		alive: make(map[string]bool), depth: 1,
	}
}

// update selects the sessions ahead to watch. It starts with the nearest and stops
// at the first that is known to be alive, because its client watches the sessions
// ahead of it. Until such a session is found, depth limits the number of watched
// sessions. depth grows when all of them are silent or one has died. If a machine
// with many sessions dies, their expiry timeouts then run concurrently instead of
// one after the other. If all is set, every session ahead is watched.
func (m *monitors) update(ahead []Entry, all bool) {
	first := 0
	for i := len(ahead) - 1; i >= 0 && !all; i-- {
		first = i
		if ahead[i].Session == "" {
			continue // it does not expire
		}
		alive, heard := m.alive[ahead[i].Session]
		if heard && alive {
			break
		}
		if len(ahead)-i < m.depth {
			continue
		}
		if !heard {
			break
		}
		m.depth *= depthFactor
	}
	after := holderWatchDelay
	if !all && m.depth == 1 {
		after = waiterWatchDelay
	}
	m.watchOnly(ahead[first:], after-m.waited)
}

// watchOnly watches the sessions of list and no others. after is the delay before
// new monitors start.
func (m *monitors) watchOnly(list []Entry, after time.Duration) {
	want := make(map[string]bool, len(list))
	for _, e := range list {
		if e.Session != "" {
			want[e.Session] = true
		}
	}
	for id := range m.cancels {
		if !want[id] {
			m.stop(id)
		}
	}
	for id := range want {
		if m.cancels[id] == nil {
			ctx, cancel := context.WithCancel(context.Background())
			m.cancels[id] = cancel
			m.wg.Go(func() { m.watch(ctx, id, after) })
		}
	}
}

func (m *monitors) watch(ctx context.Context, id string, after time.Duration) {
	if after > 0 && sleep.For(ctx, after) != nil {
		return
	}
	if session.AwaitOwner(ctx, m.st, id, func(alive bool) {
		select {
		case m.reports <- report{id, alive}:
		case <-ctx.Done():
		}
	}) != nil {
		return
	}
	select {
	case m.died <- id:
	case <-ctx.Done():
	}
}

// remove stops the monitor of a session that is gone, and increases depth. If the
// session's entries still exist, the next update starts another monitor.
func (m *monitors) remove(id string) {
	m.stop(id)
	if m.depth < MaxLimit {
		m.depth *= depthFactor
	}
}

func (m *monitors) stop(id string) {
	if cancel := m.cancels[id]; cancel != nil {
		cancel()
	}
	delete(m.cancels, id)
	delete(m.alive, id)
}

// close stops all monitors and waits for their goroutines.
func (m *monitors) close() {
	m.watchOnly(nil, 0)
	m.wg.Wait()
}
