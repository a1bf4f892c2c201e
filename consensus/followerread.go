package consensus

import (
	"bytes"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// This file lets a follower or a learner confirm a read in one round trip.
//
// Raft needs two: the reader asks the leader, which then asks the voters with a round of
// heartbeats. That round proves two facts about the time after the read began:
//
//  1. The leader of term T, which had committed an entry of T, had the commit index I.
//  2. A majority of that leader's voters were still in term T.
//
// A later leader needs the vote of one of these nodes. So none was elected before the read
// began, and I includes every write that was acknowledged by then.
//
// The reader can collect the same facts itself. It sends its request to the leader and, at the same
// time, to the other voters. Each node that is in the reader's term responds at once. Such a
// response is a term ack, and the term acks of a majority prove fact 2. The leader adds I to its
// own. The reader counts itself too, so a follower among three voters asks only the leader.
//
// The proof needs no clock, and holds in these cases too:
//
//   - The voters change. The reader may have missed any number of changes. So its request names
//     the voters that it will count, and the leader gives I only if they are its own. In a joint
//     state, both sets need a majority. A learner is never counted, but may be the reader.
//   - A node restarts. A vote is sent only when its term is on disk, so a node in term T has never
//     voted in a later one. A node that has lost its disk returns under another id. A leader that
//     has restarted or stepped down sends a term ack without an index.
//   - A message is delayed, repeated or relayed. A response names its request, which was made after
//     the read began, and whose context no process uses again. Each request collects its own term
//     acks, and counts a node once. A relay only copies bytes, so the sender is authentic.
//
// Too few term acks may arrive, so the leader also makes raft's round, unless the request tells it
// to skip that. The first proof to arrive counts. A reader asks to skip the round once term acks
// have confirmed a read, and until it has to repeat a request. That costs time only if the way to
// the other voters is longer than the detour through the leader.
//
// The messages use fields that raft leaves empty:
//
//	MsgReadIndex      LogTerm  the reader's term
//	                  Context  the reader's voters
//	                  Reject   the leader may skip raft's round
//	MsgReadIndexResp  Reject   the message is a term ack, which raft must not see
//	                  Index    I, or 0 if the sender doesn't lead

// readRequest is one request for a read index, with the term acks that it has received.
type readRequest struct {
	number  uint64
	members *membership // those that the request names
	ackedBy []uint64    // the peers that have responded
	index   uint64      // 0 until the leader has responded
}

// askForTermAcks sends r to the leader, and to the other voters if it needs them.
func (q *readQueue) askForTermAcks(c *core, r readRequest) {
	entries := []*raftpb.Entry{{Data: readContext(q.nonce, r.number)}}
	ask := func(id uint64) {
		c.out.send = append(c.out.send, &raftpb.Message{
			Type: raftpb.MsgReadIndex.Enum(), From: new(c.cfg.ID), To: &id, Entries: entries,
			LogTerm: new(c.term), Context: r.members.encodeVoters(), Reject: new(q.skipsLeaderRound),
		})
	}
	ask(c.leader)
	asked := func(id uint64) bool { return id == c.cfg.ID || id == c.leader }
	if r.members.isMajority(asked) {
		return
	}
	for _, id := range r.members.voterIDs() {
		if !asked(id) {
			ask(id)
		}
	}
}

// receiveReadRequest responds to m with a term ack, with raft's round, or in both ways. A request
// that gets no response is repeated by its sender.
func (c *core) receiveReadRequest(m *raftpb.Message) {
	sameTerm := m.GetLogTerm() == c.term
	if c.role != raft.StateLeader {
		if sameTerm {
			c.sendTermAck(m, 0)
		}
		return
	}
	members := c.storage.members.Load()
	if members.hasOneVoter() && !c.canRead() {
		return // raft would respond at once: see canRead. With more voters, it waits.
	}
	if sameTerm && c.canRead() && bytes.Equal(m.GetContext(), members.encodeVoters()) {
		c.sendTermAck(m, c.pending.commit.Load())
		if m.GetReject() {
			return
		}
	}
	c.step(m)
}

func (c *core) sendTermAck(request *raftpb.Message, index uint64) {
	c.out.send = append(c.out.send, &raftpb.Message{
		Type: raftpb.MsgReadIndexResp.Enum(), From: new(c.cfg.ID), To: request.From, Term: new(c.term),
		Entries: request.Entries, Reject: new(true), Index: &index,
	})
}

// isTermAck reports whether m is a term ack.
func isTermAck(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgReadIndexResp && m.GetReject()
}

// receiveTermAck records a term ack, and confirms the reads if it completes the proof.
func (q *readQueue) receiveTermAck(c *core, m *raftpb.Message) {
	batch, r := q.find(m.GetEntries()[0].GetData())
	if r == nil {
		return
	}
	r.ackedBy = append(r.ackedBy, m.GetFrom())
	r.index = max(r.index, m.GetIndex())
	hasAcked := func(id uint64) bool { return id == c.cfg.ID || slices.Contains(r.ackedBy, id) }
	if r.index != 0 && r.members.isMajority(hasAcked) {
		q.skipsLeaderRound = true
		q.confirmBatch(c, batch, r.index)
	}
}
