package readiness

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
)

// ErrNoAnswer means that no node has answered, so that nothing is known.
var ErrNoAnswer = errors.New("no node has answered, so the state of the cluster is unknown")

// ErrTooSmall is part of an error of Check if neither the leader nor the client knows of three
// nodes. The result stays the same until further nodes join.
var ErrTooSmall = errors.New("writes need every voter")

// segmentBytes is the room that a node needs for the next file of its log.
const segmentBytes = 64 << 20

// clusterStatus has the statuses of the nodes at about the same time.
type clusterStatus struct {
	leader client.NodeStatus
	voters []client.Member              // as the leader sees them
	nodes  map[uint64]client.NodeStatus // those that have answered, by id
	asked  int                          // number of nodes that the client knows
}

// newClusterStatus returns the clusterStatus for a result of Client.Status. It fails without a
// leader.
func newClusterStatus(nodes []client.NodeStatus) (*clusterStatus, error) {
	cs := &clusterStatus{nodes: map[uint64]client.NodeStatus{}, asked: len(nodes)}
	var silent []string
	for _, n := range nodes {
		if !n.Reachable {
			silent = append(silent, fmt.Sprintf("%s: %v", n.Addr, n.Err))
			continue
		}
		cs.nodes[n.ID] = n
		if n.Role == client.RoleLeader && n.Term > cs.leader.Term {
			cs.leader = n
		}
	}
	switch {
	case len(cs.nodes) == 0:
		return nil, fmt.Errorf("%w (%s)", ErrNoAnswer, strings.Join(silent, "; "))
	case cs.leader.ID == 0:
		return nil, joinProblems(slices.Insert(silent, 0, "no leader answers"))
	}
	if i := slices.IndexFunc(nodes, cs.isForeign); i >= 0 {
		return nil, fmt.Errorf("%s and %s belong to different clusters or timelines", cs.leader.Addr, nodes[i].Addr)
	}
	for _, m := range cs.leader.Members {
		if m.Voter {
			cs.voters = append(cs.voters, m)
		}
	}
	return cs, nil
}

// isForeign reports whether n has the data of another cluster or timeline than the leader.
func (cs *clusterStatus) isForeign(n client.NodeStatus) bool {
	differ := func(a, b []byte) bool { return len(a) > 0 && len(b) > 0 && !bytes.Equal(a, b) }
	return differ(n.ClusterID, cs.leader.ClusterID) || differ(n.History, cs.leader.History)
}

// checkVoters returns what shows, without a write, that no voter may be stopped.
func (cs *clusterStatus) checkVoters() error {
	if cs.asked < 3 && len(cs.leader.Members) < 3 {
		return fmt.Errorf("%w: %s", ErrTooSmall, strings.Join(cs.names(), ", "))
	}
	problems := cs.problems(cs.nodeProblem)
	if len(problems) == 0 { // all links to a node that is down are broken too
		problems = cs.problems(cs.linkProblem)
	}
	if len(cs.voters) < 3 {
		problems = append(problems, "writes need every voter: "+strings.Join(cs.names(), ", "))
	}
	if cs.leader.Change != "" {
		problems = append(problems, "the leader says: "+cs.leader.Change)
	}
	return joinProblems(problems)
}

// checkStored names the voters that have not stored and applied the entry at index.
func (cs *clusterStatus) checkStored(index uint64) error {
	return joinProblems(cs.problems(func(m client.Member) string {
		if m.Match < index || cs.nodes[m.ID].AppliedIndex < index {
			return "has not stored a test write"
		}
		return ""
	}))
}

// problems returns a sentence about each voter for which problemOf returns a text.
func (cs *clusterStatus) problems(problemOf func(client.Member) string) []string {
	var all []string
	for _, m := range cs.voters {
		if text := problemOf(m); text != "" {
			all = append(all, fmt.Sprintf("%s (%d) %s", cmp.Or(m.Name, "node"), m.ID, text))
		}
	}
	return all
}

func (cs *clusterStatus) nodeProblem(m client.Member) string {
	n := cs.nodes[m.ID]
	switch {
	case !n.Reachable:
		return "does not answer this machine"
	case n.NotReady != "":
		return "is not ready: " + n.NotReady
	case n.Term != cs.leader.Term:
		return "does not follow the leader"
	case n.DiskFree < segmentBytes && n.Warning != "": // without a warning, 0 means that it is unknown
		return "has a full disk, and may exit at any write"
	}
	return ""
}

func (cs *clusterStatus) linkProblem(m client.Member) string {
	n := cs.nodes[m.ID]
	for _, peer := range cs.voters {
		direct := slices.ContainsFunc(n.Members, func(to client.Member) bool {
			return to.ID == peer.ID && to.Connected && !to.Relayed
		})
		if !direct {
			return "has no direct link to " + peer.Name
		}
	}
	return ""
}

// warnings returns the warnings of the voters, each with its node.
func (cs *clusterStatus) warnings() []string {
	return cs.problems(func(m client.Member) string {
		if w := cs.nodes[m.ID].Warning; w != "" {
			return "warns: " + w
		}
		return ""
	})
}

func (cs *clusterStatus) names() []string {
	var names []string
	for _, m := range cs.voters {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return names
}

// joinProblems returns an error of one line, or nil if there are no problems.
func joinProblems(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return errors.New(strings.Join(problems, "; "))
}
