package boot

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/proto/peerpb"
)

// foundedTransport is the transport that consensus uses. It sends nothing until the
// cluster is founded.
type foundedTransport struct{ n *Node }

func (w foundedTransport) Send(msgs []*raftpb.Message) {
	if w.n.founded.Load() { // until then, send nothing that this node would have to remember
		w.n.transport.Send(msgs)
	}
}

func (w foundedTransport) Connected(id uint64) bool {
	return w.n.founded.Load() && w.n.transport.Connected(id)
}

func (w foundedTransport) Forward(to, term uint64, group []byte) bool {
	return w.n.founded.Load() && w.n.transport.Forward(to, term, []uint64{0}, [][]byte{group})
}

// peerHandler passes messages from peers to consensus and to the verifier. Its
// first calls wait until consensus exists.
type peerHandler struct {
	n     *Node
	ready chan struct{}
}

func (h *peerHandler) consensus() *consensus.Node {
	<-h.ready
	return h.n.consensus
}

func (h *peerHandler) Receive(from uint64, msgs []*raftpb.Message) {
	c := h.consensus()
	if !h.n.founded.Load() {
		h.n.founding.messageFrom(from)
		return
	}
	c.Receive(from, msgs)
}

func (h *peerHandler) ReceiveForward(from, term uint64, _ []uint64, groups [][]byte) {
	for _, g := range groups {
		h.consensus().ReceiveForward(from, term, g)
	}
}

func (h *peerHandler) ReceiveHash(from, index uint64, rev int64, hash uint64) {
	h.n.verifier.addPeer(from, index, rev, hash)
}

func (h *peerHandler) ReceiveSnapshot(from uint64, m *raftpb.Message, r io.Reader) error {
	c := h.consensus()
	if !h.n.founded.Load() {
		return errNotFounded
	}
	h.n.snapshotBytes.Store(0)
	return c.ReceiveSnapshot(from, m, io.TeeReader(r, &h.n.snapshotBytes))
}

func (h *peerHandler) PeerUp(id uint64) error {
	c := h.consensus()
	// This node must know the clocks of a majority before it can lead.
	h.n.clocks.update()
	wake(h.n.clocks.wake)
	if !h.n.founded.Load() {
		return h.n.founding.peerUp(id)
	}
	if err := h.n.trust.checkConnected(id); err != nil {
		return err
	}
	h.n.refusals.accepted(id)
	c.PeerUp(id)
	return nil
}

func (h *peerHandler) PeerDown(id uint64, refused bool) {
	h.n.founding.peerDown(id)
	h.consensus().PeerDown(id, refused)
}

func (h *peerHandler) Unreachable(id uint64)             { h.consensus().Unreachable(id) }
func (h *peerHandler) SnapshotSent(id uint64, err error) { h.consensus().SnapshotSent(id, err) }

func (h *peerHandler) openSnapshot() (transport.SnapshotMeta, io.ReadCloser, error) {
	m, r, err := h.n.machine.OpenSnapshot()
	return transport.SnapshotMeta(m), r, err
}

// progress returns the progress of the members' logs if this node leads, for a peer
// that requests it.
func (h *peerHandler) progress() []*peerpb.MemberProgress {
	st := h.consensus().Status()
	if st.Leader != st.ID {
		return nil
	}
	var known []*peerpb.MemberProgress
	for _, m := range st.Members {
		known = append(known, &peerpb.MemberProgress{Id: m.ID, Match: m.Match, SilentMs: uint64(m.Silent.Milliseconds())})
	}
	return known
}

// leaderProgress requests the progress of the members' logs from the leader. It
// returns nil if the leader does not respond before ctx is done, or if its version
// does not support the request.
func (n *Node) leaderProgress(ctx context.Context, leader uint64) []consensus.MemberStatus {
	known, err := n.transport.Progress(ctx, leader)
	if err != nil {
		n.cfg.Logger.Debug("can't get the members' progress from the leader", "leader", leader, "err", err)
	}
	var members []consensus.MemberStatus
	for _, m := range known {
		members = append(members, consensus.MemberStatus{ID: m.GetId(), Match: m.GetMatch(), Silent: time.Duration(m.GetSilentMs()) * time.Millisecond})
	}
	return members
}

// Refused handles a refusal by a peer.
func (h *peerHandler) Refused(id uint64, reason error) {
	h.consensus() // wait until all fields exist that are needed to stop the node
	h.n.refusals.add(id, reason)
}

var errNotFounded = errors.New("this node is waiting for the first members of its cluster")

// hexOf returns an incarnation as it is written to files.
func hexOf(incarnation []byte) string { return hex.EncodeToString(incarnation) }
