package transport

import (
	"slices"
	"time"
)

// holdDown is the time for which a link does not return to a route that has stalled.
type holdDown struct {
	via    route
	length time.Duration
	until  time.Time
}

// holdDowns has the current and recent hold-downs of a link, at most one for each route.
type holdDowns []holdDown

func (hs holdDowns) index(via route) int {
	return slices.IndexFunc(hs, func(h holdDown) bool { return slices.Equal(h.via, via) })
}

// holds reports whether a route is held down.
func (hs holdDowns) holds(via route, now time.Time) bool {
	i := hs.index(via)
	return i >= 0 && now.Before(hs[i].until)
}

// add records a stall, and returns the length of its hold-down.
func (hs *holdDowns) add(via route, now time.Time) time.Duration {
	*hs = slices.DeleteFunc(*hs, func(h holdDown) bool { return now.Sub(h.until) >= maxHoldDown })
	length := minHoldDown
	if i := hs.index(via); i >= 0 {
		length = min(holdDownGrowth*(*hs)[i].length, maxHoldDown)
	}
	hs.remove(via)
	*hs = append(*hs, holdDown{via: via, length: length, until: now.Add(length)})
	return length
}

func (hs *holdDowns) remove(via route) {
	if i := hs.index(via); i >= 0 {
		*hs = slices.Delete(*hs, i, i+1)
	}
}

// holdDown records that a session on a route has stalled.
func (l *link) holdDown(via route) {
	l.mu.Lock()
	defer l.mu.Unlock()
	length := l.holdDowns.add(via, time.Now())
	time.AfterFunc(length, l.t.routesChanged.Notify)
}

// clearHoldDown forgets the stalls of a route.
func (l *link) clearHoldDown(via route) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holdDowns.remove(via)
}
