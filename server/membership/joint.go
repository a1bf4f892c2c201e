package membership

import (
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/consensus"
)

// UnfinishedChange describes the change of voters that is half done at this node, and the
// nodes that it needs. It returns "" outside a change. Call it only if the node has made no
// progress for a while, since every change passes through this state.
func (m *Member) UnfinishedChange() string {
	names := map[uint64]string{}
	for _, n := range m.nodes() {
		names[n.ID] = n.Name
	}
	return describeJoint(m.consensus.Members(), m.consensus.Status(), names)
}

func describeJoint(m consensus.Members, s consensus.Status, names map[uint64]string) string {
	if !m.Joint() {
		return ""
	}
	works := map[uint64]bool{}
	for _, of := range s.Members {
		// Only a leader knows who lacks the entry that it can't commit.
		works[of.ID] = of.Connected && (s.Leader != s.ID || of.Match > s.Commit)
	}
	var needs []string
	for _, half := range [][]uint64{m.Outgoing, m.Voters} {
		missing := slices.DeleteFunc(slices.Clone(half), func(id uint64) bool { return works[id] })
		switch more := len(missing) - (len(half)-1)/2; {
		case more <= 0:
		case more == len(missing):
			needs = append(needs, listNodes(missing, names))
		default:
			needs = append(needs, fmt.Sprintf("%d of %s", more, listNodes(missing, names)))
		}
	}
	remedy := "check the disks and links of these nodes"
	if len(needs) > 0 {
		remedy = "start, repair or reconnect " + strings.Join(slices.Compact(needs), " and ") + "; if that is impossible, see 'doozerd recover --help'"
	}
	return fmt.Sprintf("the change of voters from %s to %s is unfinished, and needs a majority of both: %s",
		listNodes(m.Outgoing, names), listNodes(m.Voters, names), remedy)
}

// listNodes returns the names of nodes. It adds the id where the name doesn't identify a node.
func listNodes(ids []uint64, names map[uint64]string) string {
	uses := map[string]int{}
	for _, name := range names {
		uses[name]++
	}
	var list []string
	for _, id := range ids {
		switch name := names[id]; {
		case name == "":
			list = append(list, fmt.Sprint("node ", id))
		case uses[name] > 1:
			list = append(list, fmt.Sprintf("%s (%d)", name, id))
		default:
			list = append(list, name)
		}
	}
	return strings.Join(list, ", ")
}
