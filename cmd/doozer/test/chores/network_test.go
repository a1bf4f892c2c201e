package chores

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/memnet"
)

// meter counts the traffic of the clients that connect through it.
type meter struct {
	network  memnet.Ports
	bytes    atomic.Int64 // in both directions
	requests atomic.Int64 // gRPC messages to nodes
}

func (m *meter) option() client.Option {
	return client.WithDialOptions(grpc.WithContextDialer(m.dial), grpc.WithStatsHandler(m))
}

func (m *meter) dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := m.network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return meteredConn{c, &m.bytes}, nil
}

func (m *meter) HandleRPC(_ context.Context, s stats.RPCStats) {
	if _, ok := s.(*stats.OutPayload); ok {
		m.requests.Add(1)
	}
}

func (*meter) HandleConn(context.Context, stats.ConnStats)                       {}
func (*meter) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*meter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

type meteredConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.bytes.Add(int64(n))
	return n, err
}
