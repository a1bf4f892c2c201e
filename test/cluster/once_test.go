package cluster_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
)

// lossyConn discards what it receives while lose is set.
type lossyConn struct {
	net.Conn
	lose *atomic.Bool
}

func (c lossyConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.lose.Load() {
			return n, err
		}
	}
}

// TestLostReplyWithoutRetry checks the error that a caller gets if its deadline
// expires after the reply to a successful write was lost.
func TestLostReplyWithoutRetry(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		var lose atomic.Bool
		cl := c.Client(client.WithDialOptions(grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := c.Dial(ctx, addr)
			return lossyConn{conn, &lose}, err
		})))
		mustSet(t, cl, "/x", "before")
		lose.Store(true)
		_, err := cl.Set(within(t, 10*time.Second), "/x", []byte("after"))
		if !errors.Is(err, client.ErrUnknownOutcome) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("set whose replies are all lost: %v; want ErrUnknownOutcome and DeadlineExceeded", err)
		}
		mustGet(t, c.Client(), "/x", "after")
	})
}
