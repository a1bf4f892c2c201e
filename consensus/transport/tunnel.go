package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/proto/peerpb"
)

// Each tunnel has its own connection on every hop. So the lanes of a session stay
// independent, and don't delay the relay's own messages.

// dialTunnel connects to the peer's port through the relays of o. The error wraps
// ECONNREFUSED only if that port refuses connections.
func (l *link) dialTunnel(ctx context.Context, o dialOptions) (net.Conn, error) {
	relay := l.t.link(o.via[0])
	if relay == nil {
		return nil, fmt.Errorf("relay %d: %w", o.via[0], ErrUnknownPeer)
	}
	request := &peerpb.TunnelFrame{
		Hello: l.t.hello(relay.id),
		Route: &peerpb.Route{To: l.id, Via: o.via[1:]},
	}
	var stream peerpb.Mesh_TunnelClient
	var response *peerpb.TunnelFrame
	firstHop := dialOptions{timeout: o.limit(), ping: bulkPing}
	cc, err := relay.dialAndStart(ctx, firstHop, func(cc *peerConn) (err error) {
		stop := context.AfterFunc(ctx, cc.close)
		defer stop()
		stream, err = peerpb.NewMeshClient(cc).Tunnel(relay.ctx)
		if err != nil {
			return err
		}
		_ = stream.Send(request) // if it fails, Recv returns the reason
		response, err = stream.Recv()
		return err
	})
	if err != nil {
		// Not wrapped: a relay that is dead or refuses this node says nothing about the peer.
		return nil, fmt.Errorf("relay %d: %v", relay.id, err)
	}
	if response.GetRefused() {
		cc.close()
		return nil, fmt.Errorf("behind relay %d: %w", relay.id, syscall.ECONNREFUSED)
	}

	near, far := net.Pipe()
	conn := &tunnelConn{Conn: near, relay: cc}
	if !l.t.spawn(func() { l.t.splice(relay.ctx, stream, far) }) {
		_ = conn.Close()
		return nil, ErrClosed
	}
	return conn, nil
}

// tunnelConn is the caller's end of a tunnel.
type tunnelConn struct {
	net.Conn
	relay *peerConn
}

func (c *tunnelConn) Close() error {
	c.relay.close()
	return c.Conn.Close()
}

// Tunnel relays a connection from one member to another, until either closes it or is
// removed.
func (m *meshServer) Tunnel(stream peerpb.Mesh_TunnelServer) error {
	t := m.t
	first, err := recvFirst(t, stream.Recv)
	if err != nil {
		return err
	}
	from, err := t.authenticate(stream.Context(), first.GetHello())
	if err != nil {
		return err
	}
	to, err := t.checkRoute(from.id, first.GetRoute())
	if err != nil {
		return err
	}
	open := t.tunnels.Add(1)
	defer t.tunnels.Add(-1)
	if limit := int64(t.c.Limits.Conns / 2); open > limit {
		return status.Errorf(codes.ResourceExhausted, "node %d already relays %d connections", t.c.ID, limit)
	}

	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	defer context.AfterFunc(from.ctx, cancel)()
	defer context.AfterFunc(to.ctx, cancel)()
	conn, err := to.dialRaw(ctx, dialOptions{via: first.GetRoute().GetVia(), timeout: t.c.Limits.HandshakeTimeout})
	if errors.Is(err, syscall.ECONNREFUSED) {
		return stream.Send(&peerpb.TunnelFrame{Refused: true})
	}
	if err != nil {
		return status.Errorf(codes.Unavailable, "dial node %d: %v", to.id, err)
	}
	setUserTimeout(conn, t.c.Limits.AckTimeout)
	_ = stream.Send(&peerpb.TunnelFrame{}) // if it fails, splice returns at once
	t.splice(ctx, stream, conn)
	return nil
}

// checkRoute returns the link to the end of a route that a peer requests. The last relay
// dials an address only if the member has answered there before. So a wrong address does
// not open a way to another program.
func (t *Transport) checkRoute(from uint64, r *peerpb.Route) (*link, error) {
	via := append(route{t.c.ID}, r.GetVia()...)
	if !via.valid(from, r.GetTo()) {
		return nil, status.Errorf(codes.InvalidArgument, "the route has a loop, or more than %d relays", maxRelays)
	}
	to := t.link(r.GetTo())
	if to == nil {
		return nil, status.Errorf(codes.NotFound, "node %d is not a peer of %d", r.GetTo(), t.c.ID)
	}
	if len(r.GetVia()) == 0 && !to.addrVerified.Load() {
		return nil, status.Errorf(codes.NotFound, "node %d has never reached node %d directly", t.c.ID, to.id)
	}
	return to, nil
}

// frameStream is either end of a Tunnel call.
type frameStream interface {
	Send(*peerpb.TunnelFrame) error
	Recv() (*peerpb.TunnelFrame, error)
}

// splice copies bytes in both directions until one of them ends or ctx is done, and
// then closes conn. Its goroutines stop when the stream has ended too.
func (t *Transport) splice(ctx context.Context, stream frameStream, conn net.Conn) {
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, direction := range []func(frameStream, net.Conn){sendFrames, receiveFrames} {
		started := t.spawn(func() {
			direction(stream, conn)
			cancel()
		})
		if !started {
			return
		}
	}
	<-ctx.Done()
}

// sendFrames copies from conn to stream until either fails. One buffer is enough, because
// grpc's codec encodes a message before Send returns.
func sendFrames(stream frameStream, conn net.Conn) {
	buf := make([]byte, frameBytes)
	for {
		n, readErr := conn.Read(buf)
		sendErr := stream.Send(&peerpb.TunnelFrame{Data: buf[:n]})
		if readErr != nil || sendErr != nil {
			return
		}
	}
}

// receiveFrames copies from stream to conn until either fails.
func receiveFrames(stream frameStream, conn net.Conn) {
	for {
		frame, err := stream.Recv()
		if err != nil {
			return
		}
		if _, err := conn.Write(frame.GetData()); err != nil {
			return
		}
	}
}
