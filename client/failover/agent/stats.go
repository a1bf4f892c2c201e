package agent

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
)

// stats writes the published state of the node in the background, after a short
// delay. The loop does not wait for these writes, so they don't delay a failover.
// If the state changes several times, only the last one is written.
type stats struct {
	*env
	lag  lagMeter
	news wait.Signal // there is a state to write
	// opened ends the delay when the gate has opened, because the Sentinel ports
	// hold their clients until they see that.
	opened wait.Signal

	mu      sync.Mutex // guards current
	current failover.Stat

	want atomic.Pointer[report] // nil if nothing has to be written
}

// report is a state, and the session in which it is written.
type report struct {
	stat    failover.Stat
	session string
}

func newStats(e *env) *stats {
	return &stats{env: e, lag: lagMeter{env: e}, news: wait.NewSignal(), opened: wait.NewSignal()}
}

// set sets the current state of the node.
func (w *stats) set(s failover.Stat) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.current = s
}

// get returns the current state of the node, which the store may not have yet.
func (w *stats) get() failover.Stat {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.current
}

// put schedules s to be written.
func (w *stats) put(s failover.Stat, session string) {
	w.want.Store(&report{s, session})
	w.news.Set()
}

func (w *stats) run(ctx context.Context) {
	for {
		select {
		case <-w.news:
		case <-ctx.Done():
			return
		}
		select {
		case <-time.After(statDelay):
		case <-w.opened:
		}
		r := w.want.Swap(nil)
		if r == nil {
			continue
		}
		if err := w.publish(ctx, r.stat, r.session); err != nil && ctx.Err() == nil {
			w.log.Debug("writing the state failed", "err", err)
			wait.Sleep(ctx, retryAfter)
			w.want.CompareAndSwap(nil, r) // unless there is a newer state
			w.news.Set()
		}
	}
}

// publish writes the state if it has changed in the meantime. While there is a
// master, it then adds current offsets, which take longer to get.
func (w *stats) publish(ctx context.Context, s failover.Stat, id string) error {
	v := w.f.View()
	n, ok := nodeOf(&v, w.cfg.Name)
	last := n.Stat
	if !ok || differs(&s, &last, v.Conf.MaxLagBytes) {
		if err := w.write(ctx, s, id); err != nil {
			return err
		}
		last = s
	}
	if v.Register.State != failover.Running || s.Role == failover.RoleDown || !w.lag.measure(ctx, &v, &s) || w.want.Load() != nil {
		return nil
	}
	if last.At, last.Rev = s.At, s.Rev; s == last {
		return nil
	}
	return w.write(ctx, s, id)
}

// write writes the state only if the session is alive. The state of an agent that
// was declared dead is outdated.
func (w *stats) write(ctx context.Context, s failover.Stat, id string) error {
	s.At = time.Now().UnixMilli()
	return w.setWhile(ctx, id, w.paths.Stat(w.cfg.Name), s.Encode())
}

// publish updates the state that View returns, and writes it to the store if the
// change matters to others.
func (a *Agent) publish(note string) {
	v := a.f.View()
	s := failover.Stat{
		Role: failover.RoleDown, Offset: a.state.own.Offset, ReplID: a.state.own.ReplID, Link: a.state.own.Link, Gate: "closed",
		RunID: a.state.own.RunID, Warning: a.warnings(&v), Loading: a.state.own.Up && a.state.own.Loading, Epoch: v.Epoch, Note: note, LagMs: a.state.info.lag().Milliseconds(), At: time.Now().UnixMilli(),
	}
	switch {
	case !a.state.own.Up || a.state.own.Loading:
	case a.state.own.Master:
		s.Role = failover.RoleMaster
	default:
		s.Role, s.Whole = failover.RoleReplica, !a.state.own.Partial
	}
	if a.gate.isOpen() {
		s.Gate = "open"
	}
	a.stats.set(s)
	id, _ := a.tracker.current()
	if id == "" {
		return
	}
	n, ok := v.Node(a.cfg.Name)
	if !ok {
		// Before the node is registered, only the reason for waiting is published.
		if note == "" {
			return
		}
		s = failover.Stat{Role: failover.RoleDown, Session: id, Note: note}
		n, _ = nodeOf(&v, a.cfg.Name)
	}
	// During a switch, don't delay the write of the register. The state will change
	// again soon.
	if last := n.Stat; v.Register.State != failover.Switching && (differs(&s, &last, v.Conf.MaxLagBytes) || a.offsets.due(&v, &s, &last)) {
		a.stats.put(s, id)
		if s.Gate == "open" && last.Gate != "open" {
			a.stats.opened.Set()
		}
	}
}

// nodeOf returns the node with the given name, even if its agent is still waiting
// to register it.
func nodeOf(v *failover.View, name string) (failover.NodeView, bool) {
	for _, n := range v.Waiting {
		if n.Name == name {
			return n, true
		}
	}
	return v.Node(name)
}

// warnings returns all problems that have to be fixed although the node takes part.
func (a *Agent) warnings(v *failover.View) string {
	all := append(a.setup.ignored(), a.setup.fence.warning, a.setup.rights.missing, a.promises.Problem(), a.registration.unreachable(v))
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), "; ")
}

// differs reports whether the state has to be written at once. A new offset alone
// matters only if the group limits how far the next master may be behind.
func differs(s, last *failover.Stat, maxLag int64) bool {
	a, b := *s, *last
	moved := a.Offset - b.Offset
	for _, s := range []*failover.Stat{&a, &b} {
		s.Offset, s.MasterOffset, s.LagMs, s.LinkWhy, s.At, s.Rev = 0, 0, 0, "", 0, 0
	}
	if a != b {
		return true
	}
	return maxLag > 0 && s.Role != failover.RoleDown && moved > maxLag/8 && s.At-last.At >= statEvery.Milliseconds()
}
