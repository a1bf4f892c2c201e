package policy

import (
	"strings"

	"github.com/doozer-store/doozer/client/failover"
)

// This file has the decisions for a master that only its own agent can reach.

// unreachable is the reason for replacing a master that is cut off.
const unreachable = "the other servers can't reach the master"

// steppedDown reports whether the previous master gave up its role because it was cut off.
func steppedDown(r *failover.Register) bool { return strings.HasSuffix(r.Why, unreachable) }

// handleCutOff decides for the agent of a master that only this agent can reach. The
// master steps down if a majority says so, and another node would be elected. With fewer
// reports, the fault may as well be on the other side.
func (s *Situation) handleCutOff(from []failover.NodeView) Action {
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
	if steppedDown(&v.Register) && choice.Winner.ReplID != v.Register.ReplID {
		// If no server reaches any other, they would take turns forever.
		return idle(unreachable + ", and the last failover has not helped")
	}
	return s.startElection(unreachable, true)
}

// abstains reports whether this node holds back its bid. A master that has stepped down has
// the most data, and would win again. It bids only if the others find no winner.
func (s *Situation) abstains() bool {
	r := &s.View.Register
	return r.Prev == s.Name && steppedDown(r) && s.Since < longestBid(s.View.Conf)+abstainLimit
}
