package boot

import (
	"context"
	"net"

	"google.golang.org/grpc"
)

// Network opens all listeners and connections of a node. Its methods are like
// net.Listen and net.Dialer.DialContext for TCP, and must be safe for concurrent use.
// Listeners must have the method SetDeadline of net.TCPListener.
type Network interface {
	Listen(addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// network is the Network of a node. The zero value is TCP.
type network struct{ custom Network }

func (n network) listen(addr string) (net.Listener, error) {
	if n.custom == nil {
		return net.Listen("tcp", addr)
	}
	return n.custom.Listen(addr)
}

func (n network) dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.custom == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	return n.custom.Dial(ctx, addr)
}

// peerDialer returns the dialer for the transport, or nil for its own, which tunes
// TCP connections.
func (n network) peerDialer() func(context.Context, string) (net.Conn, error) {
	if n.custom == nil {
		return nil
	}
	return n.custom.Dial
}

// dialOption makes gRPC use the network.
func (n network) dialOption() grpc.DialOption {
	if n.custom == nil {
		return grpc.EmptyDialOption{}
	}
	return grpc.WithContextDialer(n.custom.Dial)
}
