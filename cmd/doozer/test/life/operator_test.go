package life

import (
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/readiness"
)

// Metrics are scraped every closeInterval during an event, as docs/deployment.md sets it up.
// To save processor time, a simulation uses calmInterval while nothing happens.
const (
	closeInterval = 5 * time.Second
	calmInterval  = time.Minute
)

// settleTime is the time after an event in which its alerts must end.
const settleTime = 2 * time.Minute

// operate runs the phases of the plan. An event is late if the previous event still runs.
func (w *world) operate() {
	for _, a := range w.events {
		w.quietUntil(a.at)
		if w.goesOn() {
			w.happen(a.event)
		}
	}
	w.quietUntil(w.length)
	if w.ctx.Err() != nil {
		w.t.Fatal("the run has given up")
	}
	if w.age() < w.length {
		w.t.Logf("interrupted after %v", w.age())
		w.record.update(func(r *record) { r.Length = w.age() })
	}
}

// goesOn reports whether another phase may begin.
func (w *world) goesOn() bool { return w.ctx.Err() == nil && !interrupted.Load() }

// quietUntil lets time pass, in phases that end with the day at the latest.
func (w *world) quietUntil(end time.Duration) {
	for w.age() < end && w.goesOn() {
		began := w.age()
		midnight := began.Truncate(w.day) + w.day
		evaluate := w.site.monitor(w, calmInterval)
		w.sleep(min(end, midnight) - began)

		if warnings := w.journal.takeWarnings(); len(warnings) > 0 {
			w.failf("a quiet phase has %d warnings:\n%s", len(warnings), strings.Join(warnings[:min(len(warnings), 5)], ""))
		}
		evaluate(w.alertQueries(&event{}, began))
		if w.age() >= midnight {
			w.t.Logf("day %d: %v", midnight/w.day, w.record.last())
		}
	}
}

// happen runs an event at a random node. Every other time, that is the leader.
func (w *world) happen(e *event) {
	nodes := w.site.nodes()
	n := nodes[w.rand.IntN(len(nodes))]
	leader := w.leader()
	if w.rand.IntN(2) == 0 {
		n = leader
	}
	interval := closeInterval
	if e.calm {
		interval = calmInterval
	}
	w.roster.needed.Store(!e.calm)
	defer w.roster.needed.Store(false)
	began := w.age()
	evaluate := w.site.monitor(w, interval)
	w.sleep(time.Minute + time.Duration(w.rand.Int64N(int64(interval)))) // so that the rules know the time before

	h := pastEvent{Name: e.name, Mark: e.mark, Began: w.age()}
	defer w.harmed.Clear()
	if e.atNode {
		w.harmed.Store(n.Name(), true)
		h.Role = "a follower"
		if n == leader {
			h.Role = "the leader"
		}
	}
	w.logger("operator").Info("event", "what", h.cause(), "node", n.Name())
	w.record.begin(h)
	e.run(w, n)
	w.await("all nodes are ready", w.allReady)
	w.sleep(settleTime)

	w.t.Logf("after %v: %v", h.Began.Round(time.Minute), w.record.end(w.age(), len(w.journal.takeWarnings())))
	evaluate(w.alertQueries(e, began))
}

// leader returns the node that leads. It asks repeatedly, since Status misses a node if a
// packet is lost at the wrong moment.
func (w *world) leader() node {
	nodes := w.site.nodes()
	leader := nodes[0]
	w.await("a node says that it leads", func() bool {
		all, err := w.admin.Status(w.ctx)
		w.must(err)
		i := slices.IndexFunc(all, func(s client.NodeStatus) bool { return s.Role == client.RoleLeader })
		if i >= 0 {
			leader = nodes[slices.IndexFunc(nodes, func(n node) bool { return n.Name() == all[i].Name })]
		}
		return i >= 0
	})
	return leader
}

// allReady reports whether /readyz succeeds at every node.
func (w *world) allReady() bool {
	return !slices.ContainsFunc(w.site.nodes(), func(n node) bool {
		_, _, err := w.get(n, "/readyz")
		return err != nil
	})
}

// mayStop reports whether 'doozer cluster ready' would succeed.
func (w *world) mayStop() bool {
	_, err := readiness.Check(w.ctx, w.admin)
	return err == nil
}
