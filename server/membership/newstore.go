package membership

import (
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/server/ports"
)

// memberCallWait is the time that a node waits for calls from the members of a
// cluster before it creates a new store. Members dial a disconnected peer at least every
// 500 ms (transport.Limits.MaxBackoff).
const memberCallWait = 1500 * time.Millisecond

// checkNewStore prevents a second store in the place of a member. A node with an
// empty data directory and no --cluster creates a store of one node. A member whose
// disk is not mounted would do the same, and the clients of its cluster would write
// to the wrong store. The peers of a member keep dialling it, so a call from one of
// them proves that a cluster exists.
func (m *Member) checkNewStore() error {
	c := &m.cfg
	if addr := m.cfg.Addrs.PeerAddrIfMember(); addr != "" {
		// If the address can't be used, the node reports the error later.
		if lis, err := c.Network.Open(ports.Peer, addr); err == nil {
			h := awaitHello(lis, memberCallWait)
			if h != nil && h.GetFrom() == 0 {
				return fmt.Errorf("data directory %s is empty, but a node with a key calls %s: "+
					"mount the disk, add --node FILE to join, or change --peer-listen", c.DataDir, addr)
			}
			if h != nil {
				return fmt.Errorf("data directory %s is empty, but node %s calls %s as node %d of its cluster: "+
					"mount the disk, add --cluster, or change --peer-listen", c.DataDir, h.GetName(), addr, h.GetTo())
			}
		}
	}
	m.createdStore = true
	return nil
}

// logNewStore logs that the node has created a new store, for operators who
// expected data.
func (m *Member) logNewStore() {
	if m.createdStore {
		m.log.Warn("created a new store of one node, because the data directory was empty; if that is wrong, stop the node, "+
			"and mount its disk or add --cluster", "dir", m.cfg.DataDir)
	}
}

// awaitHello serves lis and returns the first hello of a peer, or nil if none
// arrives in time. It asks peers to retry later. A peer with a key sends no hello
// to a node without a key. For a call from such a peer, awaitHello returns an empty
// hello. awaitHello closes lis.
func awaitHello(lis *ports.Port, wait time.Duration) *peerpb.Hello {
	s := &helloServer{hello: make(chan *peerpb.Hello, 1)}
	defer serveWhileStarting(lis, keys.ServeNone(func() { s.deliver(&peerpb.Hello{}) }), &peerpb.Peer_ServiceDesc, s)()
	select {
	case h := <-s.hello:
		return h
	case <-time.After(wait):
		return nil
	}
}

// helloServer delivers the first hello that it receives.
type helloServer struct {
	peerpb.UnimplementedPeerServer
	hello chan *peerpb.Hello
}

// Messages implements peerpb.PeerServer.
func (s *helloServer) Messages(stream peerpb.Peer_MessagesServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if h := first.GetHello(); h != nil {
		s.deliver(h)
	}
	return status.Error(codes.Unavailable, "this node is starting")
}

func (s *helloServer) deliver(h *peerpb.Hello) {
	select {
	case s.hello <- h:
	default:
	}
}
