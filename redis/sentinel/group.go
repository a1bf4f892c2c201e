package sentinel

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// Group is a group that a Server answers for.
type Group struct {
	// Source provides the views of the group.
	Source failover.ViewSource
	// Self is the name of this agent's node in the group.
	Self string
	// Switcher handles SENTINEL FAILOVER. It is nil if the command needs a password that
	// the port lacks.
	Switcher Switcher
}

// Switcher makes another node the master of a group.
type Switcher interface {
	// Switch requests a switch and returns when the request is in the store. wait
	// waits for the result and must be called.
	Switch(ctx context.Context) (wait func(context.Context) error, err error)
}

// groupState is a Group with what the server has observed of it.
type groupState struct {
	Group

	mu sync.Mutex // guards the fields below
	// stale is the time at which the view became stale, or zero if it is fresh.
	// changing is the time at which a change of the master began, or zero.
	stale, changing time.Time
}

// refresh updates the observed state and returns when the view became stale.
func (g *groupState) refresh(now time.Time) (stale time.Time) {
	v := g.Source.View()
	g.mu.Lock()
	defer g.mu.Unlock()
	since(&g.stale, !v.Fresh, now)
	since(&g.changing, changing(v), now)
	return g.stale
}

func since(t *time.Time, is bool, now time.Time) {
	switch {
	case !is:
		*t = time.Time{}
	case t.IsZero():
		*t = now
	}
}

// changingFor reports whether a change of the master has lasted longer than d.
func (g *groupState) changingFor(d time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.changing.IsZero() && time.Since(g.changing) > d
}

// groupView is the view of a group, with the name of this agent's node.
type groupView struct {
	failover.View
	self string
}

func (g *groupState) view() groupView { return groupView{g.Source.View(), g.Self} }

// views returns the views of all groups that are fresh, or of all groups if none is
// fresh.
func (s *Server) views() (list []groupView) {
	for _, g := range s.groups {
		list = append(list, g.view())
	}
	stale := func(v groupView) bool { return !v.Fresh }
	if fresh := slices.DeleteFunc(slices.Clone(list), stale); len(fresh) > 0 {
		return fresh
	}
	return list
}

// find returns the group with the given name, or nil.
func (s *Server) find(name string) *groupState {
	for _, g := range s.groups {
		if g.Source.View().Group == name {
			return g
		}
	}
	return nil
}

// groupsOf returns the group that a command names, or all groups.
func (s *Server) groupsOf(args []string) []*groupState {
	if args[0] == "sentinel" && (len(args) == 3 || len(args) == 4 && subcommand(args[1]) == "failover") {
		if g := s.find(args[2]); g != nil {
			return []*groupState{g}
		}
	}
	return s.groups
}

// allStale reports whether the views of all groups are stale.
func allStale(groups []*groupState) bool {
	return !slices.ContainsFunc(groups, func(g *groupState) bool { return g.Source.View().Fresh })
}
