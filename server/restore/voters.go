package restore

import (
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/server/ctl"
)

// voterSets has the ids of the voters before and after the last change, in order. An election needs
// a majority of both. They are equal if the change has provably ended.
type voterSets struct{ before, after []uint64 }

// voterSetsAfter returns the voters at the end of entries, which follow a checkpoint with cs. The
// roles in /ctl lag, because they are written after a change.
func voterSetsAfter(cs *raftpb.ConfState, entries []*raftpb.Entry) voterSets {
	vs := voterSets{before: cs.GetVotersOutgoing(), after: cs.GetVoters()}
	joint := len(vs.before) > 0
	if !joint {
		vs.before = vs.after
	}
	for _, e := range entries {
		// Only empty entries can follow a change that is not committed.
		if !joint && len(e.GetData()) > 0 {
			vs.before = vs.after
		}
		var cc raftpb.ConfChangeV2
		if e.GetType() != raftpb.EntryConfChangeV2 || proto.Unmarshal(e.GetData(), &cc) != nil {
			continue
		}
		_, joint = cc.EnterJoint()
		for _, c := range cc.GetChanges() {
			vs.after = slices.DeleteFunc(slices.Clone(vs.after), func(id uint64) bool { return id == c.GetNodeId() })
			if c.GetType() == raftpb.ConfChangeAddNode {
				vs.after = append(vs.after, c.GetNodeId())
			}
		}
	}
	return voterSets{slices.Sorted(slices.Values(vs.before)), slices.Sorted(slices.Values(vs.after))}
}

func (vs voterSets) isChanging() bool { return !slices.Equal(vs.before, vs.after) }

// ids returns the ids of all voters, in order.
func (vs voterSets) ids() []uint64 {
	all := slices.Concat(vs.before, vs.after)
	slices.Sort(all)
	return slices.Compact(all)
}

func isMajority(some, all []uint64) bool {
	n := 0
	for _, id := range all {
		if slices.Contains(some, id) {
			n++
		}
	}
	return 2*n > len(all)
}

// newVoter describes the node with the given id. first has the names of the first members, if
// they are known. One of them may never have written its files in /ctl.
func newVoter(id uint64, nodes []*ctl.Node, first []string) Voter {
	v := Voter{Name: fmt.Sprint(id), id: id}
	if id-1 < uint64(len(first)) {
		v.Name = first[id-1]
	}
	for _, n := range nodes {
		if n.ID == id && n.Name != "" {
			v = Voter{Name: n.Name, Addr: n.Addr, PeerAddr: n.PeerAddr, id: id}
		}
	}
	v.hasSuccessor = slices.ContainsFunc(nodes, func(n *ctl.Node) bool { return n.Name == v.Name && n.ID > id })
	return v
}

// names lists the voters with the given ids, for people.
func (r *Recovery) names(ids []uint64) string {
	var list []string
	for _, v := range r.Voters {
		if slices.Contains(ids, v.id) && !slices.Contains(list, v.Name) {
			list = append(list, v.Name)
		}
	}
	return strings.Join(list, ", ")
}
