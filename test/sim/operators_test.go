package sim

import (
	"slices"
	"time"
)

// act performs a random action of an operator, or injects a fault.
func (h *timelines) act() {
	w := h.first
	s := h.sites[w.rng.IntN(len(h.sites))]
	n := s.user
	switch r := w.rng.IntN(100); {
	case r < 20:
		if n != nil && n.up && n.serving && n.machine.Rev() > 0 {
			h.backups = append(h.backups, n.backUp())
			h.backups = h.backups[max(0, len(h.backups)-maxBackups):]
		}
	case r < 35:
		h.restoreSome()
	case r < 40:
		if all := s.existing(); len(h.worlds) < maxTimelines && len(all) > 0 {
			s.stop()
			pick(w, all...).recover(s.clock())
		}
	case r < 55:
		h.partition()
	case r < 65:
		s.stop()
	case r < 70:
		for _, s := range h.sites {
			s.stop()
		}
	case r < 75:
		if n != nil && n.up {
			n.pausedUntil = w.now + int64(w.between(10*time.Millisecond, 4*time.Second))
		}
	case r < 90:
		s.startAny()
	default:
		s.join()
	}
}

// restoreSome restores a backup on one or more machines at the same time.
func (h *timelines) restoreSome() {
	w := h.first
	if len(h.backups) == 0 {
		return
	}
	b := pick(w, h.backups...)
	for _, i := range w.rng.Perm(len(h.sites))[:w.uniform(1, min(2, len(h.sites)))] {
		if len(h.worlds) < maxTimelines {
			h.sites[i].stop()
			b.restore(h.sites[i], h.sites[i].clock())
		}
	}
}

// partition separates some sites from the others for a while.
func (h *timelines) partition() {
	w := h.first
	side := w.rng.Uint64()
	set := func(cut bool) {
		for i, a := range h.sites {
			for j, b := range h.sites {
				if side>>i&1 != side>>j&1 {
					h.setCut(a, b, cut)
				}
			}
		}
	}
	w.tracef("partition %b", side&(1<<len(h.sites)-1))
	set(true)
	w.after(w.between(time.Second, 20*time.Second), func() { set(false) })
}

// clock returns the time of day that the machine shows to operators. Sometimes it
// is wrong.
func (s *site) clock() int64 {
	w := s.h.first
	now := epoch + w.now
	switch w.rng.IntN(6) {
	case 0:
		return now - int64(w.between(0, 2*time.Hour))
	case 1:
		return now + int64(w.between(0, 2*time.Hour))
	case 2:
		return 0 // it was never set
	}
	return now
}

// stop kills the process that listens.
func (s *site) stop() {
	if s.user != nil {
		s.h.first.tracef("%s: the process of timeline %d stops", s.addr(), s.user.w.number())
		s.user.kill(s.h.first.chance(0.3))
	}
}

// existing returns the nodes whose disks exist.
func (s *site) existing() []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n.gone })
}

// startAny starts a random node of the machine, unless a process runs.
func (s *site) startAny() {
	usable := slices.DeleteFunc(s.existing(), func(n *node) bool { return n.superseded })
	if s.user == nil && len(usable) > 0 {
		s.h.disturb()
		pick(s.h.first, usable...).start()
	}
}

// join adds a node with an empty disk to a timeline that serves, unless a process
// runs.
func (s *site) join() {
	for _, o := range s.h.sites {
		if n := o.user; s.user == nil && n != nil && n.ledSince != 0 && !s.h.link(s, o).cut &&
			!slices.ContainsFunc(s.nodes, func(m *node) bool { return m.w == n.w }) {
			n.w.joinAt(s, "")
			return
		}
	}
}
