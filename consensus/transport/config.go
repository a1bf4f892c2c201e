package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/doozer-store/doozer/proto/peerpb"
)

// Protocol is the version of the peer protocol, and OldestProtocol the oldest
// version that is still supported. A peer that supports none of these versions is
// refused.
const (
	Protocol       = 1
	OldestProtocol = 1
)

// ErrTryAgain means that a peer is refused only temporarily. If the error of
// Config.Authorize wraps it, the peer tries again instead of giving up.
var ErrTryAgain = errors.New("transport: try again later")

// ErrClosed is returned by calls on a closed Transport.
var ErrClosed = errors.New("transport: closed")

// ErrUnknownPeer is returned for an id that does not belong to a peer.
var ErrUnknownPeer = errors.New("transport: unknown peer")

// ErrNotConnected is returned when there is no connection to a peer.
var ErrNotConnected = errors.New("transport: the peer is not connected")

// Config describes a node and its peers. A zero field means its default, unless the
// field is required.
type Config struct {
	ID            uint64 // raft id of this node; required, not 0
	Name, Version string // sent to the peers, for display

	// Listener is the peer listener; required. New takes ownership of it, even if
	// it fails.
	Listener net.Listener
	// Peers maps ids to host:port. It must not contain this node. SetPeer and
	// RemovePeer change the peers later.
	Peers map[uint64]string
	// Advertise is the host:port at which peers reach this node. Peers pass it to
	// their Config.OnPeerMoved. If it is empty, peers keep the address they have.
	Advertise string
	// ClientAddr is the host:port at which clients reach this node. Peers receive
	// it in PeerInfo.
	ClientAddr string

	// BootstrapID is a hash of the names of the cluster's first members. Incarnation is the random
	// id of this node's data directory. Both are sent in each Hello.
	BootstrapID, Incarnation []byte
	// ClusterID returns the cluster id for each Hello and Welcome, or nil while it
	// is unknown. A nil function means that it is never known.
	ClusterID func() []byte
	// Epoch returns the epoch for each Hello and Refusal. The epoch increases when
	// the cluster is restored. A peer of the same cluster with a lower epoch is
	// refused permanently. 0 means unknown, and so does a nil function.
	Epoch func() uint64
	// Level is the newest version of the data formats that the node supports, for each Hello.
	Level uint32
	// RunHistory returns the record of earlier runs in the node's data directory. A run is one
	// start of the node. The record goes into each Hello, Welcome and Refusal. A nil function means
	// that peers don't receive it.
	RunHistory func() *peerpb.Past
	// Authorize checks the Hello of a caller. Its From is a known peer, and its To
	// is this node. by is the result of the caller's authentication. If Authorize
	// returns an error, the caller is refused permanently, and its Handler.Refused
	// receives the error text. If the error wraps a MissingRunError, the caller also
	// receives that run. If the error wraps ErrTryAgain, the caller tries again. A nil
	// function accepts all callers.
	Authorize func(h *peerpb.Hello, by credentials.AuthInfo) error
	// AdmitUnknown checks a Hello whose From is not a peer. To admit the caller, it
	// calls SetPeer and returns nil; Authorize is called next. An error has the
	// same effect as an error of Authorize. If AdmitUnknown is nil, the caller tries
	// again, since SetPeer may add it later.
	AdmitUnknown func(h *peerpb.Hello, by credentials.AuthInfo) error
	// OnPeerMoved is called when an authorized peer connects and reports an address that
	// differs from the one this node has for it. OnPeerMoved may call SetPeer.
	OnPeerMoved func(id uint64, addr string)

	Handler Handler // required

	// OpenSnapshot opens a stream of the last durable state when raft sends a
	// MsgSnap. The returned meta replaces the one in the message. OpenSnapshot runs
	// on a separate goroutine, and the transport closes the stream.
	OpenSnapshot func() (SnapshotMeta, io.ReadCloser, error)
	// Tree returns the hashes of the entries directly under dir at rev, for a peer that calls
	// Transport.Tree.
	Tree func(ctx context.Context, dir string, rev int64) ([]*peerpb.TreeEntry, error)
	// Progress returns how much of the log each member has, for a peer that calls
	// Transport.Progress. It must not block.
	Progress func() []*peerpb.MemberProgress

	// Now returns the clock that peers receive. Nil means time.Now.
	Now func() time.Time

	// Dial opens connections to peers, also to probe them. Nil means TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Credentials secure the listener. DialCredentials is called once for each peer
	// and returns the credentials for connections to this peer. They must verify
	// that the server is this peer. Nil means plain TCP.
	Credentials     credentials.TransportCredentials
	DialCredentials func(id uint64) credentials.TransportCredentials

	Limits Limits
	// OnConnLimit, if not nil, is called for each connection that is closed because of
	// Limits.Conns. It runs on the goroutine that accepts connections.
	OnConnLimit func(conns int)
	Logger      *slog.Logger // nil discards
}

// SnapshotMeta describes the state in a snapshot stream.
type SnapshotMeta struct {
	Index, Term uint64
	ConfState   *raftpb.ConfState
}

// PeerInfo is the information that a peer last sent about itself.
type PeerInfo struct {
	Name, Version          string
	ClientAddr             string // "" if unknown
	ClusterID, Incarnation []byte
	RunHistory             *peerpb.Past // nil if unknown
}

// Handler receives messages from peers and events about them, on goroutines of the
// transport. Calls for one incoming stream are in the order of the stream. PeerUp,
// PeerDown and Refused for one peer come in order from one goroutine. A method that
// blocks delays that peer, and Close waits for it.
type Handler interface {
	// Receive receives decoded messages. Their From is the authenticated peer and
	// their To is this node; nothing else was validated. The handler may keep the
	// messages.
	Receive(from uint64, msgs []*raftpb.Message)
	// ReceiveForward receives commands for the leader of term. The handler may keep
	// ids and data.
	ReceiveForward(from, term uint64, ids []uint64, data [][]byte)
	// ReceiveHash receives the root hash that a peer had after applying index.
	ReceiveHash(from, index uint64, rev int64, hash uint64)
	// ReceiveSnapshot reads a snapshot from r. r returns io.EOF only if all chunks
	// and the checksum of the snapshot are valid. ReceiveSnapshot returns when the
	// state is staged and accepted. Its error is sent to the peer.
	ReceiveSnapshot(from uint64, m *raftpb.Message, r io.Reader) error

	// PeerUp is called when the stream to a peer is open and the peer has accepted
	// the Hello. Nothing else was sent yet. If PeerUp returns an error, the stream
	// is closed and the peer is dialed again.
	PeerUp(id uint64) error
	// PeerDown is called when a peer can't be reached. refused means that its
	// address refuses connections, so its process has exited. PeerDown may be
	// called without an earlier PeerUp, and again with refused=true after a call
	// with refused=false.
	PeerDown(id uint64, refused bool)
	// Unreachable is called when messages to the peer were dropped. One call may
	// stand for many messages.
	Unreachable(id uint64)
	// SnapshotSent is called when sending a snapshot has succeeded or failed. err
	// is nil if the peer has staged the snapshot.
	SnapshotSent(id uint64, err error)
	// Refused is called when the peer refuses this node permanently, for example
	// because it belongs to another cluster or has lost data. It is called once for
	// each reason, which is a *RefusedError.
	Refused(id uint64, reason error)
}

func (c *Config) validate() error {
	if c.Listener == nil {
		return errors.New("transport: Config.Listener is required")
	}
	if c.ID == 0 {
		return errors.New("transport: Config.ID is required")
	}
	if c.Handler == nil {
		return errors.New("transport: Config.Handler is required")
	}
	if c.Advertise != "" {
		if err := checkAddr(c.Advertise); err != nil {
			return fmt.Errorf("transport: Config.Advertise: %w", err)
		}
	}
	for id, addr := range c.Peers {
		if id == 0 || id == c.ID {
			return fmt.Errorf("transport: Config.Peers must not contain id %d", id)
		}
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return fmt.Errorf("transport: address of peer %d: %w", id, err)
		}
	}
	return nil
}

// checkAddr returns an error if addr can't be the address of a peer.
func checkAddr(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err == nil && (host == "" || port == "" || len(addr) > maxAddr) {
		err = fmt.Errorf("%.100q is not HOST:PORT", addr)
	}
	return err
}

func (c Config) withDefaults() Config {
	if c.ClusterID == nil {
		c.ClusterID = func() []byte { return nil }
	}
	if c.Epoch == nil {
		c.Epoch = func() uint64 { return 0 }
	}
	if c.RunHistory == nil {
		c.RunHistory = func() *peerpb.Past { return nil }
	}
	if c.Authorize == nil {
		c.Authorize = func(*peerpb.Hello, credentials.AuthInfo) error { return nil }
	}
	if c.AdmitUnknown == nil {
		c.AdmitUnknown = func(h *peerpb.Hello, _ credentials.AuthInfo) error {
			return fmt.Errorf("%w: node %d is not a peer of %d", ErrTryAgain, h.GetFrom(), c.ID)
		}
	}
	if c.OnPeerMoved == nil {
		c.OnPeerMoved = func(uint64, string) {}
	}
	if c.Credentials == nil {
		c.Credentials = insecure.NewCredentials()
	}
	if c.DialCredentials == nil {
		c.DialCredentials = func(uint64) credentials.TransportCredentials { return insecure.NewCredentials() }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Limits = c.Limits.withDefaults()
	return c
}
