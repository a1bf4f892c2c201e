package pipe

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/doozer-store/doozer/internal/sys/transfer"
)

// Conn is a connection with the monitor of its streams.
type Conn struct {
	*grpc.ClientConn
	SilenceMonitor
	// raw is the latest network connection. It is nil if it is not measured.
	raw atomic.Pointer[transfer.Conn]
}

// Measure returns credentials that report downloads to c's monitor. Unlike a dialer,
// which many callers replace, credentials see every connection.
func (c *Conn) Measure(creds credentials.TransportCredentials) credentials.TransportCredentials {
	return progressCredentials{creds, c}
}

// Close closes c within closeGrace. gRPC alone would wait for seconds to send its last
// frame behind an upload.
func (c *Conn) Close() error {
	if raw := c.raw.Load(); raw != nil {
		force := time.AfterFunc(closeGrace, func() { raw.Close() })
		defer force.Stop()
	}
	return c.ClientConn.Close()
}

// progressCredentials wraps each network connection, so that it reports its progress to conn.
type progressCredentials struct {
	credentials.TransportCredentials
	conn *Conn
}

// ClientHandshake implements credentials.TransportCredentials.
func (c progressCredentials) ClientHandshake(ctx context.Context, host string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn := transfer.NewConn(raw)
	conn.OnProgress(c.conn.Progress)
	c.conn.raw.Store(conn)
	return c.TransportCredentials.ClientHandshake(ctx, host, conn)
}

// Clone implements credentials.TransportCredentials.
func (c progressCredentials) Clone() credentials.TransportCredentials {
	return c.conn.Measure(c.TransportCredentials.Clone())
}
