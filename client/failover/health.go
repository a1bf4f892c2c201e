package failover

import (
	"fmt"
	"slices"
	"strings"
)

// This file judges the health of a group. The agents' decisions, status, the metrics and
// the Sentinel port all use it.

// Serving reports whether clients can write to the master, based on the last reports of
// all agents. If not, why explains it. A group without a master does not serve clients.
func (v *View) Serving() (ok bool, why string) {
	n, ok := v.Master()
	switch {
	case !v.Register.Writable():
		return false, "there is no master"
	case !ok:
	case !v.MasterAlive && !n.Alive:
		return false, n.Name + " takes no writes: its agent is gone"
	case n.Stat.Epoch >= v.Epoch && n.Stat.Gate == "closed" && v.Register.State == Running:
		if n.Stat.Note == "" {
			return false, n.Name + " takes no writes yet"
		}
		return false, n.Name + " takes no writes: " + n.Stat.Note
	}
	if from := v.cutOff(); len(from) > 0 {
		return false, fmt.Sprintf("%s can't reach %s at %s", names(from), n.Name, n.Addr)
	}
	return true, ""
}

// CanFailOver reports whether another server would take over by itself if the master
// failed now. If not, why explains it.
func (v *View) CanFailOver() (ok bool, why string) {
	if v.Conf.Paused {
		return false, "failover is paused"
	}
	if !v.Fresh || v.Promised {
		return false, "the store does not respond"
	}
	replicas := 0
	for _, n := range v.Nodes {
		if n.Alive && n.Stat.Role == RoleReplica && n.Stat.Unsound == "" {
			replicas++
		}
	}
	if need := max(v.Conf.Nodes, len(v.Nodes)) - v.Conf.Sync; v.Conf.Sync > 0 && replicas < need {
		return false, fmt.Sprintf("sync is %d, so a failover needs %d replicas", v.Conf.Sync, need)
	}
	s := Situation{View: *v, Name: v.Register.Node}
	if heir, why := s.heir(); heir == nil {
		return false, why
	}
	recent := func(n NodeView) bool {
		n = n.forgiven()
		return n.unfit() == "" && !v.tooFarBehind(&n.Stat)
	}
	if !slices.ContainsFunc(v.Nodes, recent) {
		return false, "no replica is within max_lag_s and max_lag_bytes of the master"
	}
	return true, ""
}

// tooFarBehind reports whether the measured lag of a replica exceeds a limit for elections.
func (v *View) tooFarBehind(s *Stat) bool {
	tooOld := v.Conf.MaxLagS > 0 && s.LagMs > 1000*v.Conf.MaxLagS
	tooMuch := v.Conf.MaxLagBytes > 0 && s.missing() > v.Conf.MaxLagBytes
	return s.missing() > 0 && (tooOld || tooMuch)
}

// missing returns the number of bytes that a replica lacked when its agent compared it with the
// master. It is zero for a replica that keeps up.
func (s *Stat) missing() int64 { return max(0, s.MasterOffset-s.Offset) }

// cutOff returns the other nodes with live agents if the running master answers none of
// them, although it answers its own agent. Otherwise it returns nil.
func (v *View) cutOff() (from []NodeView) {
	m, ok := v.Master()
	if !ok || v.Register.State != Running || m.Stat.Slow {
		return nil
	}
	for _, n := range v.Nodes {
		if n.Name == m.Name || !n.Alive {
			continue
		}
		if !n.Stat.NoMaster || n.Stat.Epoch != v.Epoch {
			return nil
		}
		from = append(from, n)
	}
	return from
}

// unreachable is the reason for replacing a master that is cut off.
const unreachable = "the other servers can't reach the master"

// steppedDown reports whether the previous master gave up its role because it was cut off.
func (r *Register) steppedDown() bool { return strings.HasSuffix(r.Why, unreachable) }

// handleCutOff decides for the agent of a master that only this agent can reach. The
// master steps down if a majority says so, and another node would be elected. With fewer
// reports, the fault may as well be on the other side.
func (s *Situation) handleCutOff(from []NodeView) Action {
	v := &s.View
	if a, ok := s.postpone(unreachable); ok {
		return a
	}
	if !v.Fresh || len(from) <= len(v.Nodes)/2 {
		return idle(unreachable + ", but they are no majority; 'doozer redis promote SERVER --accept-loss' replaces it")
	}
	choice := s.predictElection()
	if choice.Winner == nil {
		return idle(unreachable + ", and none could take over: " + choice.Why)
	}
	if v.Register.steppedDown() && choice.Winner.ReplID != v.Register.ReplID {
		// If no server reaches any other, they would take turns forever.
		return idle(unreachable + ", and the last failover has not helped")
	}
	return s.startElection(unreachable, true)
}

// abstains reports whether this node holds back its bid. A master that has stepped down has
// the most data, and would win again. It bids only if the others find no winner.
func (s *Situation) abstains() bool {
	r := &s.View.Register
	return r.Prev == s.Name && r.steppedDown() && s.Since < s.View.Conf.longestBid()+abstainLimit
}
