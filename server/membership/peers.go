package membership

import (
	"context"
	"errors"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/credentials"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/server/ports"
)

// Connect creates the transport to the peers, which takes ownership of lis even if Connect
// fails. The caller closes the transport. It does nothing before Start.
func (m *Member) Connect(lis *ports.Port) (_ *transport.Transport, err error) {
	h := peerHandler{m}
	bootstrap := m.id.BootstrapID()
	c := transport.Config{
		ID: m.id.ID, Name: m.id.Name, Version: m.cfg.Version,
		Listener: lis, Peers: m.roster.Peers(), Advertise: m.cfg.Addrs.PeerAdvertise, ClientAddr: m.cfg.Addrs.Advertise,
		BootstrapID: bootstrap[:], Incarnation: m.id.IncarnationID(), Level: NewestLevel,
		ClusterID: m.clusterID, Epoch: m.epoch, RunHistory: m.runs.Message, Authorize: m.authorizer.authorize, AdmitUnknown: m.authorizer.authorizeUnknown,
		// A peer that has moved may be unable to update /ctl before the other nodes can
		// reach it.
		OnPeerMoved: func(id uint64, addr string) { m.updatePeer(id, "", addr) },
		Handler:     h, Tree: m.verifier.tree, Progress: h.progress, OpenSnapshot: h.openSnapshot, Now: m.cfg.Clock,
		Credentials:     m.cfg.Keys.Serve(),
		DialCredentials: func(id uint64) credentials.TransportCredentials { return m.cfg.Keys.DialPeer(m.roster.Name(id)) },
		OnConnLimit:     lis.Surplus, Logger: m.log,
	}
	if m.cfg.Network.Custom != nil { // the transport's own dialer tunes TCP connections
		c.Dial = m.cfg.Network.Dial
	}
	m.transport, err = transport.New(c)
	return m.transport, err
}

// RaftTransport returns the transport for consensus. It sends nothing until the cluster is founded.
func (m *Member) RaftTransport() consensus.Transport { return raftTransport{m} }

// raftTransport implements consensus.Transport. It drops messages until the cluster is founded.
type raftTransport struct{ *Member }

func (t raftTransport) Send(msgs []*raftpb.Message) {
	if t.founded.Load() { // until then, send nothing that this node would have to remember
		t.transport.Send(msgs)
	}
}

func (t raftTransport) Connected(id uint64) bool {
	return t.founded.Load() && t.transport.Connected(id)
}

// Forward sends an encoded group of commands to the leader. The transport takes an id for each
// group, which the receiver ignores.
func (t raftTransport) Forward(to, term uint64, group []byte) bool {
	return t.founded.Load() && t.transport.Forward(to, term, []uint64{0}, [][]byte{group})
}

// Forwarding lets consensus pace large commands.
func (t raftTransport) Forwarding(to uint64) int { return t.transport.Forwarding(to) }

// peerHandler passes messages from peers to consensus and to the verifier.
type peerHandler struct{ *Member }

func (h peerHandler) Receive(from uint64, msgs []*raftpb.Message) {
	if !h.founded.Load() {
		h.founding.messageFrom(from)
		return
	}
	h.consensus.Receive(from, msgs)
}

func (h peerHandler) ReceiveForward(from, term uint64, _ []uint64, groups [][]byte) {
	for _, g := range groups {
		h.consensus.ReceiveForward(from, term, g)
	}
}

func (h peerHandler) ReceiveHash(from, index uint64, rev int64, hash uint64) {
	h.verifier.record(from, index, rev, hash)
}

func (h peerHandler) ReceiveSnapshot(from uint64, m *raftpb.Message, r io.Reader) error {
	if !h.founded.Load() {
		return errNotFounded
	}
	h.snapshotBytes.Store(0)
	return h.consensus.ReceiveSnapshot(from, m, io.TeeReader(r, &h.snapshotBytes))
}

func (h peerHandler) PeerUp(id uint64) error {
	if p, ok := h.transport.Peer(id); ok && p.RunHistory == nil {
		err := tooOldError(p.Name, p.Version)
		h.setTrouble(id, err.Error())
		return err
	}
	// This node must know the clocks of a majority before it can lead.
	h.clocks.update()
	sleep.Wake(h.clocks.wake)
	if !h.founded.Load() {
		return h.founding.peerUp(id)
	}
	if err := h.authorizer.checkConnected(id); err != nil {
		return err
	}
	h.refusals.accepted(id)
	h.consensus.PeerUp(id)
	return nil
}

func (h peerHandler) PeerDown(id uint64, refused bool) {
	h.founding.peerDown(id)
	h.consensus.PeerDown(id, refused)
}

func (h peerHandler) Unreachable(id uint64)             { h.consensus.Unreachable(id) }
func (h peerHandler) SnapshotSent(id uint64, err error) { h.consensus.SnapshotSent(id, err) }

func (h peerHandler) openSnapshot() (transport.SnapshotMeta, io.ReadCloser, error) {
	m, r, err := h.machine.OpenSnapshot()
	return transport.SnapshotMeta(m), r, err
}

// progress returns the progress of the members' logs if this node leads, for a peer
// that requests it.
func (h peerHandler) progress() []*peerpb.MemberProgress {
	st := h.consensus.Status()
	if st.Leader != st.ID {
		return nil
	}
	var known []*peerpb.MemberProgress
	for _, m := range st.Members {
		known = append(known, &peerpb.MemberProgress{Id: m.ID, Match: m.Match, SilentMs: uint64(m.Silent.Milliseconds())})
	}
	return known
}

// LeaderProgress requests the progress of the members' logs from the leader. It
// returns nil if the leader does not respond before ctx is done.
func (m *Member) LeaderProgress(ctx context.Context, leader uint64) []consensus.MemberStatus {
	known, err := m.transport.Progress(ctx, leader)
	if err != nil {
		m.log.Debug("can't get the members' progress from the leader", "leader", leader, "err", err)
	}
	var members []consensus.MemberStatus
	for _, p := range known {
		members = append(members, consensus.MemberStatus{ID: p.GetId(), Match: p.GetMatch(), Silent: time.Duration(p.GetSilentMs()) * time.Millisecond})
	}
	return members
}

// Refused handles a refusal by a peer.
func (h peerHandler) Refused(id uint64, reason error) {
	h.refusals.add(id, reason)
}

var errNotFounded = errors.New("this node is waiting for the first members of its cluster")
