package boot

import "fmt"

// staleWarning returns a warning while the node can't confirm that it is up to date, or "".
func (n *Node) staleWarning() string {
	fresh := n.server.InProcessAPI().Freshness()
	if !fresh.IsStale() {
		return ""
	}
	cause := "it hears no leader; start the nodes that are down, or repair the network"
	if n.consensus.Leader() != 0 && n.consensus.Age() < fresh.CutOffAfter() {
		cause = "heartbeats pass, so check its disk and whether its links drop large packets, unless it is loading a snapshot"
	}
	serves := "only local reads"
	if !n.member.HasData() {
		serves = "no reads until it has the cluster's data"
	}
	return fmt.Sprintf("the node has not been up to date for over %v, and serves %s: %s", fresh.StaleAfter(), serves, cause)
}

// commitWarning returns a warning while the node leads but commits nothing, or "". Such a
// leader still gets its confirmations, because they need only heartbeats.
func (n *Node) commitWarning() string {
	limit := n.server.InProcessAPI().Freshness().StaleAfter()
	if n.consensus.Status().Uncommitted < limit {
		return ""
	}
	return fmt.Sprintf("the leader has committed no write for over %v: "+
		"check the disks of all voters, and whether the leader's links drop large packets", limit)
}

// votersWarning returns a warning while the node is stuck in a change of voters, or "". A
// follower leaves it to its leader, which may have finished the change.
func (n *Node) votersWarning() string {
	lacksLeader := n.consensus.Leader() == 0 && n.server.InProcessAPI().Freshness().IsStale()
	if !lacksLeader && n.commitWarning() == "" {
		return ""
	}
	return n.member.UnfinishedChange()
}
