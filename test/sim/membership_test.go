package sim

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/wal"
)

// position identifies a log entry. Entries at the same position are equal in all
// logs.
type position struct{ index, term uint64 }

// membership records the members of the cluster at each index.
type membership struct {
	w *world
	// list holds every applied membership change, sorted by index. The first
	// element is the initial membership.
	list []consensus.Members
	// changes holds the positions of membership changes in the nodes' logs,
	// committed or not.
	changes map[position]bool
	// removed maps the ID of a removed node to the index of its removal.
	removed map[uint64]uint64
}

func newMembership(w *world) *membership {
	first := consensus.Members{Index: 1, Voters: metaOf(w.set.nodes).ConfState.Voters}
	if w.restored != nil {
		first.Index = w.restored.image.meta.Index
	}
	return &membership{w: w, list: []consensus.Members{first}, changes: map[position]bool{}, removed: map[uint64]uint64{}}
}

// last returns the members after the last change that any node has applied.
func (t *membership) last() consensus.Members { return t.list[len(t.list)-1] }

// listIndex returns the index in list of the members in force after a log index.
func (t *membership) listIndex(index uint64) int {
	i := len(t.list) - 1
	for i > 0 && t.list[i].Index > index {
		i--
	}
	return i
}

// checkMembers compares the members of n with those of other nodes at the same
// index.
func (t *membership) checkMembers(n *node, m consensus.Members) {
	if m.Index > t.last().Index && !sameMembers(m, t.last()) {
		t.addChange(n, m)
		return
	}
	if want := t.list[t.listIndex(m.Index)]; !sameMembers(m, want) {
		t.w.fail("node %d has members %v, others have %v at index %d", n.id, m, want, m.Index)
	}
}

// addChange records a change when the first node has applied it.
func (t *membership) addChange(n *node, m consensus.Members) {
	t.w.tracef("node %d has members %+v", n.id, m)
	t.w.mix(9, n.id, m.Index)
	if !m.Joint() && len(m.Voters)%2 == 0 {
		t.w.fail("at index %d there are %d voters: %v", m.Index, len(m.Voters), m.Voters)
	}
	for _, id := range memberIDs(t.last()) {
		if !slices.Contains(memberIDs(m), id) {
			t.removed[id] = m.Index
			t.w.control.remove(id)
		}
	}
	for _, id := range memberIDs(m) {
		if at := t.removed[id]; at != 0 {
			t.w.fail("node %d was removed at index %[3]d but is a member again at %[2]d", id, m.Index, at)
		}
	}
	t.list = append(t.list, m)
	t.w.result.Changes++
}

func sameMembers(a, b consensus.Members) bool {
	return slices.Equal(a.Voters, b.Voters) && slices.Equal(a.Outgoing, b.Outgoing) && slices.Equal(a.Learners, b.Learners)
}

// memberIDs returns the IDs of all members, sorted and without duplicates.
func memberIDs(m consensus.Members) []uint64 {
	all := slices.Concat(m.Voters, m.Outgoing, m.Learners)
	slices.Sort(all)
	return slices.Compact(all)
}

// hasMajorities reports whether has is true for a majority of each set of voters.
func hasMajorities(m consensus.Members, has func(id uint64) bool) bool {
	for _, half := range [][]uint64{m.Voters, m.Outgoing} {
		have := 0
		for _, id := range half {
			if has(id) {
				have++
			}
		}
		if len(half) > 0 && have*2 <= len(half) {
			return false
		}
	}
	return true
}

// synced returns a function that reports whether a node has the entry on its disk,
// or had it there before it lost the disk.
func (w *world) synced(index, term uint64) func(id uint64) bool {
	return func(id uint64) bool {
		d := w.disks[id]
		return d != nil && (index <= max(d.image.meta.Index, d.newest) || d.promises.hasSynced(index, term))
	}
}

// checkApplied checks that a majority of each set of voters has synced an entry
// that is applied. The voters are those at the entry's index, or the previous ones,
// because the leader may have counted the majority before it applied the last
// change.
func (t *membership) checkApplied(n *node, index, term uint64) {
	i := t.listIndex(index - 1)
	has := t.w.synced(index, term)
	if !hasMajorities(t.list[i], has) && (i == 0 || !hasMajorities(t.list[i-1], has)) {
		t.w.fail("node %d applies entry %d of term %d, which no majority of %+v has synced", n.id, index, term, t.list[i])
	}
}

// checkCommitted checks that a majority of each set of voters has synced the last
// entry that a leader considers committed. The leader may apply a membership change
// in the same step, so both the old and the new members are accepted.
func (n *node) checkCommitted() {
	before := n.members
	now := n.step.Members()
	n.members = now
	if !n.committed {
		return
	}
	n.committed = false
	index := n.step.Status().Commit
	term, err := n.log.Term(index)
	if err != nil {
		return // already applied and compacted
	}
	if has := n.w.synced(index, term); !hasMajorities(now, has) && !hasMajorities(before, has) {
		n.w.fail("node %d considers entry %d of term %d committed, which no majority of %+v has synced", n.id, index, term, now)
	}
}

// recordLogged records the membership changes among entries.
func (t *membership) recordLogged(es []*raftpb.Entry) {
	for _, e := range es {
		if e.GetType() != raftpb.EntryNormal {
			t.changes[position{e.GetIndex(), e.GetTerm()}] = true
		}
	}
}

// checkLog checks that a log with two membership changes has recorded the commit of
// the first one. Raft relies on this to prevent two leaders.
func (t *membership) checkLog(n *node, log *wal.Log) {
	if len(t.changes) == 0 {
		return
	}
	first, _ := log.FirstIndex()
	last, _ := log.LastIndex()
	committed := max(log.HardState().GetCommit(), n.disk.image.meta.Index)
	for index, before := first, uint64(0); index <= last; index++ {
		term, err := log.Term(index)
		if err != nil || !t.changes[position{index, term}] {
			continue
		}
		if before > committed {
			t.w.fail("the log of node %d has membership changes at index %d and %d, but its commit index is only %d", n.id, before, index, committed)
			return
		}
		before = index
	}
}
