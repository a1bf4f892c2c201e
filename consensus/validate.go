package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/confchange"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// peerChecks rejects messages that would make raft panic or accept false
// information, since raft does not check them. A message must have the form that
// its type requires, and must fit this node's log. Owned by the core.
type peerChecks struct {
	// readPosition is the highest read position in the heartbeats of term. A read position is the
	// number that raft puts into the Context of a heartbeat to confirm reads, and that the response
	// repeats. It is no log index, and maxPosition doesn't apply to it.
	term, readPosition uint64
}

// newTerm is called when this node has become the leader of term.
func (p *peerChecks) newTerm(term uint64) {
	if p.term != term {
		p.term, p.readPosition = term, 0
	}
}

// recordSent records the read position in m, to which responses may refer.
func (p *peerChecks) recordSent(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeat && m.GetTerm() == p.term && len(m.GetContext()) == 8 {
		p.readPosition = max(p.readPosition, binary.LittleEndian.Uint64(m.GetContext()))
	}
}

// maxPosition bounds terms and the index of a snapshot, so that raft can count up
// from them without overflow.
const maxPosition = 1 << 62

// errStale means that a message is dropped although it was valid when it was sent.
var errStale = errors.New("outdated by an election")

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalidMessage, fmt.Sprintf(format, args...))
}

// check returns nil if m, from an authenticated peer, may be passed to raft.
// Otherwise, it returns errStale or an error that wraps ErrInvalidMessage,
// ErrMissingEntries or ErrLogsDiverged.
func (p *peerChecks) check(c *core, from uint64, m *raftpb.Message) error {
	switch {
	case m.GetFrom() != from:
		return invalid("sender is given as node %d, but is node %d", m.GetFrom(), from)
	case m.GetTo() != c.cfg.ID:
		return invalid("addressed to node %d", m.GetTo())
	case from == c.cfg.ID || from == raft.None || raft.IsLocalMsgTarget(from):
		return invalid("from itself")
	case m.GetTerm() > maxPosition:
		return invalid("term %d is out of range", m.GetTerm())
	case len(m.GetResponses()) > 0:
		return invalid("unexpected responses")
	case m.GetType() != raftpb.MsgSnap && !raft.IsEmptySnap(m.GetSnapshot()):
		return invalid("unexpected snapshot")
	}
	switch m.GetType() {
	case raftpb.MsgApp:
		return p.checkAppend(c, m)
	case raftpb.MsgHeartbeat:
		return p.checkHeartbeat(c, m)
	case raftpb.MsgSnap:
		if err := checkLeader(c, m); err != nil {
			return err
		}
		if !c.driver.isStaged(m.GetSnapshot().GetMetadata()) {
			return invalid("snapshot without its state")
		}
		return checkSnapshot(m)
	case raftpb.MsgAppResp, raftpb.MsgHeartbeatResp:
		return p.checkResponse(c, m)
	case raftpb.MsgReadIndex:
		// Raft does not check the number of entries, and panics if it has to pass
		// on a request that has a term.
		if m.GetTerm() != 0 || len(m.GetEntries()) != 1 || len(m.GetEntries()[0].GetData()) != readContextSize {
			return invalid("malformed read request")
		}
		return nil
	case raftpb.MsgReadIndexResp:
		if len(m.GetEntries()) != 1 || m.GetTerm() == 0 {
			return invalid("malformed read response")
		}
		if from != c.leader && !isTermAck(m) {
			return errStale
		}
		return nil
	case raftpb.MsgTimeoutNow:
		if from != c.leader || m.GetTerm() != c.term {
			return errStale
		}
		return noEntries(m)
	case raftpb.MsgVote, raftpb.MsgPreVote, raftpb.MsgVoteResp, raftpb.MsgPreVoteResp:
		if m.GetTerm() == 0 {
			return invalid("missing term")
		}
		return noEntries(m)
	}
	return invalid("type is not sent by peers")
}

func noEntries(m *raftpb.Message) error {
	if len(m.GetEntries()) > 0 {
		return invalid("unexpected entries")
	}
	return nil
}

// checkLeader rejects a second leader in the same term.
func checkLeader(c *core, m *raftpb.Message) error {
	switch {
	case m.GetTerm() == 0:
		return invalid("missing term")
	case m.GetTerm() == c.term && c.role == raft.StateLeader:
		return invalid("from another leader of term %d, which this node leads", c.term)
	case m.GetTerm() == c.term && c.leader != raft.None && c.leader != m.GetFrom():
		return invalid("from another leader of term %d, which node %d leads", c.term, c.leader)
	}
	return nil
}

// checkAppend checks that entries follow each other and that membership changes can
// be decoded. Raft itself skips entries below the commit index.
func (p *peerChecks) checkAppend(c *core, m *raftpb.Message) error {
	if err := checkLeader(c, m); err != nil {
		return err
	}
	index, term := m.GetIndex(), m.GetLogTerm()
	if term > m.GetTerm() {
		return invalid("entry of term %d from a leader of term %d", term, m.GetTerm())
	}
	for _, e := range m.GetEntries() {
		if e.GetIndex() != index+1 || e.GetTerm() < term || e.GetTerm() > m.GetTerm() || e.GetTerm() == 0 {
			return invalid("entry %d of term %d after entry %d of term %d", e.GetIndex(), e.GetTerm(), index, term)
		}
		index, term = e.GetIndex(), e.GetTerm()
		if err := checkEntry(e); err != nil {
			return err
		}
	}
	return checkLogsAgree(c, m)
}

// checkLogsAgree checks that the entries applied here are in the leader's log, since
// a leader has every entry that was ever committed. Raft relies on this: it skips
// the entries of an append below its commit index, and acknowledges them.
func checkLogsAgree(c *core, m *raftpb.Message) error {
	if m.GetTerm() < c.term {
		return nil // raft ignores it
	}
	err := checkApplied(c, m, m.GetIndex(), m.GetLogTerm())
	for _, e := range m.GetEntries() {
		if err != nil || e.GetIndex() > c.storage.raftApplied.Load() {
			break
		}
		err = checkApplied(c, m, e.GetIndex(), e.GetTerm())
	}
	return err
}

// checkApplied compares an entry in a leader's log with the entry that was applied
// here. It ignores entries that are not applied yet, since they may still be on
// their way to the disk.
func checkApplied(c *core, m *raftpb.Message, index, term uint64) error {
	if index > c.storage.raftApplied.Load() {
		return nil
	}
	own, err := c.storage.Term(index)
	if err != nil || own == term {
		return nil // err: the log does not go back that far
	}
	return fmt.Errorf("%w: entry %d has term %d here, where it is committed, but term %d on the leader, node %d",
		ErrLogsDiverged, index, own, term, m.GetFrom())
}

// checkEntry checks that the applier can decode the membership change in e, if
// there is one.
func checkEntry(e *raftpb.Entry) error {
	if _, err := decodeConfChange(e); err != nil {
		return invalid("entry %d: membership change: %v", e.GetIndex(), err)
	}
	return nil
}

// decodeConfChange returns the membership change in an entry, or nil if there is
// none.
func decodeConfChange(e *raftpb.Entry) (raftpb.ConfChangeI, error) {
	switch e.GetType() {
	case raftpb.EntryNormal:
		return nil, nil
	case raftpb.EntryConfChange:
		cc := &raftpb.ConfChange{}
		return cc, proto.Unmarshal(e.GetData(), cc)
	case raftpb.EntryConfChangeV2:
		cc := &raftpb.ConfChangeV2{}
		return cc, proto.Unmarshal(e.GetData(), cc)
	}
	return nil, fmt.Errorf("entry of unknown type %d", e.GetType())
}

// checkHeartbeat checks the commit index. A leader never sends a follower a commit
// index above what the follower has acknowledged. If this log is shorter, it has
// lost entries.
func (p *peerChecks) checkHeartbeat(c *core, m *raftpb.Message) error {
	if err := checkLeader(c, m); err != nil {
		return err
	}
	if n := len(m.GetContext()); n != 0 && n != 8 {
		return invalid("read position of %d bytes", n)
	}
	if m.GetTerm() >= c.term && m.GetCommit() > c.pending.commit.Load() {
		c.syncLastIndex()
	}
	if m.GetTerm() >= c.term && m.GetCommit() > c.lastIndex {
		return fmt.Errorf("%w: node %d has its acknowledgement of index %d, but the log ends at %d", ErrMissingEntries, m.GetFrom(), m.GetCommit(), c.lastIndex)
	}
	return noEntries(m)
}

// checkSnapshot checks that raft can restore the members.
func checkSnapshot(m *raftpb.Message) error {
	meta := m.GetSnapshot().GetMetadata()
	switch {
	case m.GetTerm() == 0 || meta.GetIndex() == 0 || meta.GetIndex() > maxPosition || meta.GetTerm() == 0 || meta.GetTerm() > m.GetTerm():
		return invalid("snapshot of index %d, term %d in term %d", meta.GetIndex(), meta.GetTerm(), m.GetTerm())
	case len(meta.GetConfState().GetVoters()) == 0:
		return invalid("snapshot without voters")
	}
	return checkConfState(meta.GetConfState())
}

// checkConfState rejects members that raft can't restore: ids that are 0 or
// reserved, and ids with two roles that exclude each other.
func checkConfState(cs *raftpb.ConfState) error {
	// Raft compares the restored members with its input, including unknown fields,
	// and panics if they differ.
	if len(cs.ProtoReflect().GetUnknown()) > 0 {
		return invalid("members have fields that this version does not know")
	}
	seen := map[uint64]bool{}
	for _, ids := range [][]uint64{cs.GetVoters(), cs.GetLearners()} {
		for _, id := range ids {
			if id == raft.None || raft.IsLocalMsgTarget(id) || seen[id] {
				return invalid("invalid or duplicate member id %d", id)
			}
			seen[id] = true
		}
	}
	if len(cs.GetVotersOutgoing()) == 0 && (len(cs.GetLearnersNext()) > 0 || cs.GetAutoLeave()) {
		return invalid("members leave a joint configuration, but are not in one")
	}
	out := map[uint64]bool{}
	for _, id := range cs.GetVotersOutgoing() {
		if id == raft.None || raft.IsLocalMsgTarget(id) || out[id] || slices.Contains(cs.GetLearners(), id) {
			return invalid("invalid or duplicate member id %d", id)
		}
		out[id] = true
	}
	for _, id := range cs.GetLearnersNext() {
		if !out[id] || seen[id] {
			return invalid("invalid future learner %d", id)
		}
		seen[id] = true
	}
	return nil
}

// checkResponse checks that a follower does not claim more entries than the leader
// has, or a read position that was never sent.
func (p *peerChecks) checkResponse(c *core, m *raftpb.Message) error {
	if m.GetTerm() == 0 {
		return invalid("missing term")
	}
	ctx := m.GetContext()
	if len(ctx) != 0 && (m.GetType() != raftpb.MsgHeartbeatResp || len(ctx) != 8) {
		return invalid("read position of %d bytes", len(ctx))
	}
	if m.GetTerm() != c.term || c.role != raft.StateLeader {
		return noEntries(m) // raft ignores it, or adopts a higher term
	}
	if len(ctx) == 8 && binary.LittleEndian.Uint64(ctx) > p.readPosition {
		return invalid("read position %d was not sent", binary.LittleEndian.Uint64(ctx))
	}
	if m.GetIndex() > c.lastIndex || m.GetRejectHint() > m.GetIndex() {
		return invalid("it acknowledges index %d, but the log ends at %d", max(m.GetIndex(), m.GetRejectHint()), c.lastIndex)
	}
	return noEntries(m)
}

// checkConfChange returns an error if raft can't apply cc to the members cs, since
// raft would panic. The result depends only on the log, so it is the same on every
// node.
func checkConfChange(cs *raftpb.ConfState, cc *raftpb.ConfChangeV2) error {
	for _, ch := range cc.GetChanges() {
		if raft.IsLocalMsgTarget(ch.GetNodeId()) {
			return invalid("invalid member id %d", ch.GetNodeId())
		}
	}
	switch cc.GetTransition() {
	case raftpb.ConfChangeTransitionAuto, raftpb.ConfChangeTransitionJointImplicit, raftpb.ConfChangeTransitionJointExplicit:
	default:
		return invalid("unknown membership transition %d", cc.GetTransition())
	}
	changer := confchange.Changer{Tracker: tracker.MakeProgressTracker(1, 0), LastIndex: 1}
	cfg, progress, err := confchange.Restore(changer, cs)
	if err != nil {
		return err
	}
	changer.Tracker.Config, changer.Tracker.Progress = cfg, progress
	if cc.LeaveJoint() {
		_, _, err = changer.LeaveJoint()
	} else if autoLeave, joint := cc.EnterJoint(); joint {
		_, _, err = changer.EnterJoint(autoLeave, cc.GetChanges()...)
	} else {
		_, _, err = changer.Simple(cc.GetChanges()...)
	}
	return err
}
