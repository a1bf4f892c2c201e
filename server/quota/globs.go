package quota

import (
	"sync"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/wire"
)

// globs contains the globs with a cost that an identity watches.
type globs struct {
	mu      sync.Mutex // guards the fields below
	watches map[string]int
	cost    int // of all different globs
}

// ReserveWatch adds a watch of glob to h's usage, or returns an error if that exceeds
// the share of watches or Limits.GlobCost. Watches of equal globs cost as much as one.
func (h *Share) ReserveWatch(glob string, cost int) *doozerpb.Error {
	if h == nil {
		return nil
	}
	if e := h.Reserve(Watches, 1); e != nil || cost == 0 {
		return e
	}
	g, most := &h.globs, h.of.limits.GlobCost
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.watches[glob] == 0 {
		if g.cost+cost > most {
			h.Release(Watches, 1)
			h.Refused()
			return wire.Overloaded("%s watches too many different globs that are slow to match (%d); use globs like /app/NAME/*, /app/NAME/** or /app/**/NAME, whose text around the wildcards identifies them", h.identity, len(g.watches))
		}
		g.cost += cost
	}
	if g.watches == nil {
		g.watches = map[string]int{}
	}
	g.watches[glob]++
	return nil
}

// ReleaseWatch ends a watch. The arguments must be as for ReserveWatch.
func (h *Share) ReleaseWatch(glob string, cost int) {
	if h == nil {
		return
	}
	h.Release(Watches, 1)
	if cost == 0 {
		return
	}
	g := &h.globs
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.watches[glob]--; g.watches[glob] == 0 {
		delete(g.watches, glob)
		g.cost -= cost
	}
}
