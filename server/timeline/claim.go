package timeline

import (
	"bytes"
	"maps"
	"slices"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
)

const (
	// ClaimInterval is the delay between two rounds of questions to the rivals.
	ClaimInterval = 200 * time.Millisecond
	// ClaimTimeout limits the wait for a rival that accepts connections but gives
	// no clear answer. Another program may be using the port.
	ClaimTimeout = 15 * time.Second
	// CheckInterval is the interval at which a node checks whether its rivals serve
	// another timeline.
	CheckInterval = 10 * time.Second
	// LeaderTimeout is the time without a leader after which a node is assumed to
	// have no majority.
	LeaderTimeout = 2 * time.Second
)

// RivalState is the state of a rival.
type RivalState int

// States of a rival, as known to a node that claims the cluster.
const (
	RivalAbsent    RivalState = iota // no node of this cluster that could serve
	RivalUnclear                     // it has to be asked again
	RivalYields                      // claims the cluster too, but this node has precedence
	RivalServesOld                   // serves the old timeline, which this node continues
	RivalPrevails                    // serves another new timeline, or has precedence over this node
)

// Rival is the result of asking a rival.
type Rival struct {
	State RivalState
	// Serves means that the rival serves clients with another timeline, and does not
	// only claim the cluster.
	Serves bool
}

// WhoResponse returns the response to rivals while the node claims the cluster.
func (n *Node) WhoResponse() *doozerpb.WhoResponse {
	leader := uint64(0)
	if n.Origin.Claimed {
		leader = n.ID
	}
	return &doozerpb.WhoResponse{
		Header:      &doozerpb.Header{ClusterId: n.Cluster, Epoch: n.Timeline.Epoch, Leader: leader},
		Incarnation: n.Incarnation, BootstrapId: n.Timeline.Random, Claims: true,
	}
}

// Classify returns the state of a rival, from its response.
func (n *Node) Classify(r *doozerpb.WhoResponse) Rival {
	h := r.GetHeader()
	switch {
	case h == nil || bytes.Equal(r.GetBootstrapId(), n.Timeline.Random):
		return Rival{} // it is about to join, or belongs to this timeline
	case len(h.GetClusterId()) == 0 && h.GetLeader() != 0:
		return Rival{State: RivalUnclear} // it has joined, but has not received its data yet
	case !bytes.Equal(h.GetClusterId(), n.Cluster):
		return Rival{}
	}
	return Rival{State: n.stateOf(r), Serves: h.GetLeader() != 0 && !r.GetClaims()}
}

// stateOf returns the state of a node that has another timeline of the cluster.
func (n *Node) stateOf(r *doozerpb.WhoResponse) RivalState {
	h := r.GetHeader()
	o := n.Origin
	leads := h.GetLeader() != 0
	// Only the first node of a timeline claims the cluster, and it names itself as
	// the leader if it has served before.
	served := leads || !r.GetClaims()
	newer := ID{h.GetEpoch(), r.GetBootstrapId()}.Newer(n.Timeline)
	old := o != nil && h.GetEpoch() <= o.Epoch // this node continues its timeline
	noMajority := h.GetAgeMs() >= uint64(LeaderTimeout.Milliseconds())
	if o == nil || o.Claimed {
		switch {
		case served && newer:
			return RivalPrevails // of two timelines that have served, the newer one continues
		case r.GetClaims():
			return RivalYields // it gives up when it asks this node again
		case old, !leads && noMajority:
			return RivalAbsent // it gives up when its peers reach this node
		}
		return RivalUnclear // it gives up when it asks this node
	}
	switch {
	case r.GetClaims() && (leads || newer):
		return RivalPrevails
	case r.GetClaims():
		return RivalYields
	case !leads && noMajority:
		return RivalAbsent
	case !leads:
		return RivalUnclear // an election may be in progress
	case old:
		return RivalServesOld
	}
	return RivalPrevails
}

// ClaimStep is the next step of a node that claims the cluster, after it has asked all
// rivals.
type ClaimStep int

// Steps of a claim.
const (
	Serve    ClaimStep = iota
	AskAgain           // ask again
	Blocked            // exit; the node can start when the old nodes are stopped
	GiveUp             // give up for good
)

// NextClaimStep returns the next step, and the address of the rival that is the reason for
// it. The keys of rivals are their addresses. waitForUnclear means that rivals without a
// clear answer get more time. A node also waits for rivals over which it has
// precedence: such a rival may have asked before this node listened. Then the rival
// serves soon, and this node must give up.
func NextClaimStep(rivals map[string]Rival, waitForUnclear bool) (step ClaimStep, addr string) {
	for _, at := range slices.Sorted(maps.Keys(rivals)) {
		r := rivals[at]
		next := Serve
		switch {
		case r.State == RivalPrevails:
			next = GiveUp
		case r.State == RivalServesOld:
			next = Blocked
		case r.State == RivalYields, r.State == RivalUnclear && waitForUnclear:
			next = AskAgain
		}
		if next > step {
			step, addr = next, at
		}
	}
	return step, addr
}

// CheckRivals evaluates the rivals of a node that serves. If the node must exit, because
// a newer timeline has served, CheckRivals returns the address of one of its nodes.
// Otherwise, it returns the addresses at which another timeline is served.
func CheckRivals(rivals map[string]Rival) (newer string, others []string) {
	for _, at := range slices.Sorted(maps.Keys(rivals)) {
		switch r := rivals[at]; {
		case r.State == RivalPrevails:
			return at, nil
		case r.Serves:
			others = append(others, at)
		}
	}
	return "", others
}
