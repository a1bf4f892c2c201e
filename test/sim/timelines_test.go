package sim

import (
	"slices"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/timeline"
)

// timelines restores and recovers a cluster at bad moments. Each restore or
// recovery begins a new timeline, with its own nodes, clients and truth.
type timelines struct {
	first  *world
	worlds []*world // in the order in which they began
	sites  []*site
	links  map[[2]int]*link // by the IDs of two sites
	// backups are the latest backups.
	backups []*backup

	// busy is set while operators act and faults happen. quietSince is the time
	// since which nothing of that has happened.
	busy       bool
	quietSince int64
	// acked is the timeline that has acknowledged a write since settleLimit has
	// passed.
	acked *world
}

const (
	// settleLimit is the time after which only one timeline may acknowledge writes,
	// if all nodes can reach each other and no process is started or stopped by
	// operators. A node needs up to CheckInterval until it asks its rivals. The
	// answers can take dialTimeout and whoTimeout.
	settleLimit = timeline.CheckInterval + dialTimeout + whoTimeout + time.Second
	// returnTime is the time during which old nodes return after the last fault.
	returnTime = 30 * time.Second
	// maxTimelines limits the number of restores and recoveries in a run.
	maxTimelines = 6
	maxBackups   = 3
)

// restore runs a cluster while operators restore and recover it. At the end, one
// timeline must serve. restore returns it.
func (w *world) restore() *world {
	h := &timelines{first: w, links: map[[2]int]*link{}}
	for i, n := range w.nodes {
		n.site = &site{h: h, id: i, nodes: []*node{n}, user: n}
		h.sites = append(h.sites, n.site)
	}
	h.add(w)
	h.calm()
	for _, c := range w.clients {
		c.stopped = false
	}
	w.every(func() time.Duration { return w.between(0, 2*time.Second) }, func() bool {
		if h.busy {
			h.act()
		}
		return true
	})
	w.every(func() time.Duration { return 100 * time.Millisecond }, func() bool {
		h.recordLeaders()
		return true
	})
	w.runUntil(w.now+int64(20*time.Second), h.registered)
	w.runUntil(w.now+int64(time.Second), nil) // the addresses reach the disks of all nodes
	for range 2 {
		h.busy = true
		w.runUntil(w.now+int64(20*time.Second), nil)
		h.calm()
		w.runUntil(w.now+int64(settleLimit+5*time.Second), nil)
	}
	return h.end()
}

// add adds a timeline.
func (h *timelines) add(w *world) {
	w.timelines = h
	h.worlds = append(h.worlds, w)
	w.every(func() time.Duration { return w.between(100*time.Millisecond, time.Second) }, func() bool {
		for _, n := range w.nodes {
			n.register()
		}
		return true
	})
}

// place assigns a new node to a site. If s is nil, place chooses an idle one.
func (h *timelines) place(n *node, s *site) {
	if s == nil {
		i := slices.IndexFunc(h.sites, func(s *site) bool {
			return s.user == nil && !slices.ContainsFunc(s.nodes, func(o *node) bool { return o.w == n.w && !o.gone })
		})
		if i < 0 {
			i = len(h.sites)
			h.sites = append(h.sites, &site{h: h, id: i})
		}
		s = h.sites[i]
	}
	n.site = s
	s.nodes = append(s.nodes, n)
	for _, o := range h.sites {
		h.setCut(s, o, h.link(s, o).cut)
	}
}

// recordLeaders updates ledSince of all nodes.
func (h *timelines) recordLeaders() {
	for _, s := range h.sites {
		if n := s.user; n != nil && n.up {
			if st := n.step.Status(); st.Leader == 0 || st.Age >= 2*time.Second {
				n.ledSince = 0
			} else if n.ledSince == 0 {
				n.ledSince = n.w.now
			}
		}
	}
}

// number returns the number of a timeline, from 0.
func (w *world) number() int { return slices.Index(w.timelines.worlds, w) }

func (h *timelines) siteAt(addr string) *site {
	i := slices.IndexFunc(h.sites, func(s *site) bool { return s.addr() == addr })
	return h.sites[i]
}

// link is the state of the network between two sites.
type link struct {
	cut   bool
	since int64
}

func (h *timelines) link(a, b *site) *link {
	key := [2]int{min(a.id, b.id), max(a.id, b.id)}
	if h.links[key] == nil {
		h.links[key] = &link{}
	}
	return h.links[key]
}

// setCut cuts or restores the link between two sites, for all timelines.
func (h *timelines) setCut(a, b *site, cut bool) {
	if l := h.link(a, b); l.cut != cut {
		*l = link{cut, h.first.now}
	}
	for _, m := range a.nodes {
		for _, n := range b.nodes {
			if m.w == n.w {
				m.w.net.setCut(m.id, n.id, cut)
				m.w.net.setCut(n.id, m.id, cut)
			}
		}
	}
}

// calm ends all faults.
func (h *timelines) calm() {
	for _, a := range h.sites {
		for _, b := range h.sites {
			h.setCut(a, b, false)
		}
	}
	h.busy = false
	h.disturb()
	for _, s := range h.sites {
		if s.user != nil { // it may still be paused
			h.quietSince = max(h.quietSince, s.user.pausedUntil)
		}
	}
	h.first.tracef("operators and faults pause")
}

// disturb records that an operator has acted, or that a fault began or ended.
func (h *timelines) disturb() { h.quietSince, h.acked = h.first.now, nil }

// registered reports whether the store has the addresses of all nodes of the first
// timeline.
func (h *timelines) registered() bool {
	return !slices.ContainsFunc(h.first.nodes, func(n *node) bool { return !n.up || n.published() != n.site.addr() })
}

// recordAck checks that only one timeline acknowledges writes.
func (h *timelines) recordAck(w *world) {
	if h.busy || w.now < h.quietSince+int64(settleLimit) {
		return
	}
	if h.acked != nil && h.acked != w {
		w.fail("timelines %d and %d both acknowledge writes, although their nodes have reached each other for %v", h.acked.number(), w.number(), settleLimit)
	}
	h.acked = w
}

// checkClaim checks that no reachable node has served another timeline since a round
// of a claim began, if the claim succeeds.
func (h *timelines) checkClaim(n *node, round int64) {
	if n.origin.Claimed {
		return
	}
	for _, s := range h.sites {
		l := h.link(s, n.site)
		if o := s.user; o != nil && o.w != n.w && !l.cut && l.since < round && o.up && !o.paused() && o.ledSince != 0 && o.ledSince < round {
			n.w.fail("timeline %d begins to serve, although %s still serves timeline %d", n.w.number(), s.addr(), o.w.number())
		}
	}
}

// newest returns the newest timeline that has served.
func (h *timelines) newest() *world {
	newest := h.first
	for _, o := range h.worlds[1:] {
		if first := o.disks[1].n; first.origin.Claimed && (newest == h.first || o.id().Newer(newest.id())) {
			newest = o
		}
	}
	return newest
}

// id returns the identity of a restored timeline.
func (w *world) id() timeline.ID {
	return timeline.ID{Epoch: w.restored.state.Config().Epoch, Random: w.bootstrap[:]}
}

// checkHeader checks that the header of a response has the epoch of its timeline, by
// which clients notice a restore. A node without data has no epoch yet.
func (w *world) checkHeader(h *doozerpb.Header) {
	if w.restored != nil && len(h.GetClusterId()) > 0 && h.GetEpoch() != w.id().Epoch {
		w.fail("timeline %d: node %d responds with epoch %d, want %d", w.number(), h.GetNode(), h.GetEpoch(), w.id().Epoch)
	}
}

// checkRevs checks that no rev of a restored timeline was also assigned by the
// timeline that it continues. So clients can't mistake files of one for files of the
// other.
func (h *timelines) checkRevs() {
	for _, w := range h.worlds[1:] {
		if old := w.restored.from; w.truth.base <= old.truth.rev() {
			w.fail("timeline %d begins at rev %d, but timeline %d has reached rev %d", w.number(), w.truth.base, old.number(), old.truth.rev())
		}
	}
}

// end ends all faults. Operators start the nodes of the newest timeline. Where it
// has none, old nodes return. All of them must exit by themselves, and the newest
// timeline must recover.
func (h *timelines) end() *world {
	w := h.first
	h.calm()
	w.every(func() time.Duration { return w.between(0, time.Second) }, func() bool {
		newest := h.newest()
		for _, s := range h.sites {
			if i := slices.IndexFunc(s.nodes, func(n *node) bool { return n.w == newest && !n.gone }); i < 0 {
				s.startAny()
			} else if s.user != s.nodes[i] {
				s.stop()
				s.nodes[i].start()
			}
		}
		return true
	})
	w.runUntil(w.now+int64(returnTime), nil)
	h.checkRevs()
	if w.violation != nil {
		return w
	}
	last := h.newest()
	for _, s := range h.sites {
		// A node that joined an old timeline but never received its data can't
		// serve.
		if n := s.user; n != nil && n.w != last && n.config().ClusterID != [16]byte{} {
			w.fail("a node of timeline %d still runs at %s, although timeline %d has replaced it", n.w.number(), s.addr(), last.number())
			return w
		}
	}
	last.heal()
	return last
}
