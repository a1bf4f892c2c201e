package consensus

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Members lists the nodes of the cluster, as of the last entry that a node has
// applied. The ids are in order.
type Members struct {
	// Index is the index of the last membership change, or of the checkpoint or
	// snapshot that the node loaded.
	Index uint64
	// Voters elect leaders and commit entries. A larger change has two entries.
	// Between them, in the joint state, elections and commits also need a majority
	// of Outgoing, the previous voters.
	Voters, Outgoing []uint64
	// Learners receive the log but do not vote.
	Learners []uint64
}

// Joint reports whether a change is half done. Raft completes it by itself.
func (m Members) Joint() bool { return len(m.Outgoing) > 0 }

// Members returns the current members.
func (n *Node) Members() Members { return n.storage.members.Load().export() }

// membership is the current ConfState and the index from which it applies. It is
// immutable.
type membership struct {
	index uint64
	conf  *raftpb.ConfState

	once     sync.Once
	exported Members
}

// export returns the members in exported form. It builds them only once, since the
// simulation calls it after every event.
func (m *membership) export() Members {
	m.once.Do(func() {
		m.exported = Members{
			Index: m.index, Voters: slices.Sorted(slices.Values(m.conf.GetVoters())),
			Outgoing: slices.Sorted(slices.Values(m.conf.GetVotersOutgoing())), Learners: slices.Sorted(slices.Values(m.conf.GetLearners())),
		}
	})
	return m.exported
}

func (m *membership) joint() bool { return len(m.conf.GetVotersOutgoing()) > 0 }

// hasOneVoter reports whether there is only one voter.
func (m *membership) hasOneVoter() bool { return !m.joint() && len(m.conf.GetVoters()) == 1 }

// voterSets returns the sets of voters that must each have a majority: one set, or
// two in a joint state.
func (m *membership) voterSets() [][]uint64 {
	if m.joint() {
		return [][]uint64{m.conf.GetVoters(), m.conf.GetVotersOutgoing()}
	}
	return [][]uint64{m.conf.GetVoters()}
}

// voterIDs returns the ids in all voter sets, in order.
func (m *membership) voterIDs() []uint64 {
	ids := slices.Concat(m.voterSets()...)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// encodeVoters returns bytes that are equal on two nodes only if their voter sets are.
func (m *membership) encodeVoters() []byte {
	sorted := m.export()
	var b []byte
	for _, set := range [][]uint64{sorted.Voters, sorted.Outgoing} {
		b = binary.AppendUvarint(b, uint64(len(set)))
		for _, id := range set {
			b = binary.AppendUvarint(b, id)
		}
	}
	return b
}

// isMajority reports whether ok holds for a majority of each voter set.
func (m *membership) isMajority(ok func(id uint64) bool) bool {
	for _, set := range m.voterSets() {
		n := 0
		for _, id := range set {
			if ok(id) {
				n++
			}
		}
		if 2*n <= len(set) {
			return false
		}
	}
	return true
}

// memberIDs returns the ids of all members in cs, in order.
func memberIDs(cs *raftpb.ConfState) []uint64 {
	ids := slices.Concat(cs.GetVoters(), cs.GetVotersOutgoing(), cs.GetLearners())
	slices.Sort(ids)
	return slices.Compact(ids)
}

// hasMembers reports whether cs contains all members of other.
func hasMembers(cs, other *raftpb.ConfState) bool {
	if cs == other {
		return true
	}
	has := memberIDs(cs)
	return !slices.ContainsFunc(memberIDs(other), func(id uint64) bool { return !slices.Contains(has, id) })
}

// Change is a membership change in a single step.
type Change struct {
	Add     []uint64 // new nodes, which become learners
	Promote []uint64 // learners that become voters
	Demote  []uint64 // voters that become learners
	Remove  []uint64 // learners that leave; a voter must be demoted first
}

// Change begins a membership change on the leader. It returns once c is in the log, with its
// index there. Members shows when the change is done. A leader that would be demoted transfers
// leadership first and returns ErrNotLeader; call Change again on the next leader. A single voter
// makes the change itself.
//
// ErrNotLeader, ErrNoLeader (no other voter can lead), ErrChanging, ErrBadChange and ErrStopped
// mean that nothing was done. After ErrUnknown, call Members to see the outcome.
func (n *Node) Change(c Change) (index uint64, err error) {
	return n.inLoop(func(core *core) (uint64, error) { return core.change(c) })
}

// inLoop runs f in the loop and waits for its result, which never takes long.
func (n *Node) inLoop(f func(*core) (uint64, error)) (index uint64, err error) {
	done := make(chan struct{})
	if !n.post(func(c *core, _ time.Time) { index, err = f(c); close(done) }) {
		return 0, ErrStopped
	}
	if n.stepper != nil {
		n.stepper.Loop()
	}
	select {
	case <-done:
		return index, err
	case <-n.failed:
		return 0, ErrUnknown
	case <-n.stopping:
		return 0, ErrUnknown
	}
}

// memberRole is the role of a node outside of a joint state.
type memberRole string

const (
	roleNone    memberRole = "not a member"
	roleVoter   memberRole = "a voter"
	roleLearner memberRole = "a learner"
)

func (m *membership) role(id uint64) memberRole {
	switch {
	case slices.Contains(m.conf.GetVoters(), id):
		return roleVoter
	case slices.Contains(m.conf.GetLearners(), id):
		return roleLearner
	}
	return roleNone
}

// changePart is the part of a Change that moves nodes from one role to another.
type changePart struct {
	verb          string
	ids           []uint64
	before, after memberRole
	typ           raftpb.ConfChangeType
}

func (c Change) parts() []changePart {
	return []changePart{
		{"add", c.Add, roleNone, roleLearner, raftpb.ConfChangeAddLearnerNode},
		{"promote", c.Promote, roleLearner, roleVoter, raftpb.ConfChangeAddNode},
		{"demote", c.Demote, roleVoter, roleLearner, raftpb.ConfChangeAddLearnerNode},
		{"remove", c.Remove, roleLearner, roleNone, raftpb.ConfChangeRemoveNode},
	}
}

// encode returns c in raft's format if it fits the members m. Errors wrap
// ErrBadChange.
func (c Change) encode(m *membership) (*raftpb.ConfChangeV2, error) {
	cc := &raftpb.ConfChangeV2{}
	seen := map[uint64]bool{}
	for _, p := range c.parts() {
		for _, id := range p.ids {
			switch is := m.role(id); {
			case id == raft.None || raft.IsLocalMsgTarget(id) || seen[id]:
				return nil, fmt.Errorf("%w: %s node %d: invalid or duplicate id", ErrBadChange, p.verb, id)
			case is == roleVoter && p.before == roleLearner && p.after == roleNone:
				return nil, fmt.Errorf("%w: remove node %d: it is a voter, demote it first", ErrBadChange, id)
			case is != p.before:
				return nil, fmt.Errorf("%w: %s node %d: it is %s", ErrBadChange, p.verb, id, is)
			}
			seen[id] = true
			cc.Changes = append(cc.Changes, &raftpb.ConfChangeSingle{Type: p.typ.Enum(), NodeId: new(id)})
		}
	}
	if len(cc.Changes) == 0 {
		return nil, fmt.Errorf("%w: no nodes given", ErrBadChange)
	}
	if err := checkConfChange(m.conf, cc); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadChange, err)
	}
	return cc, nil
}
