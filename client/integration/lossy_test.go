package integration

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/timing"
)

const (
	packetBytes = 1500
	perByte     = 8 * time.Microsecond // 1 Mbit/s
	// A lossyConn loses a packet after every lossEvery bytes. Nothing arrives until the
	// copy has passed a full queue, which takes retransmission.
	lossEvery      = 250_000
	retransmission = 2 * time.Second
)

// lossyConn is a connection on a thin link that drops packets.
type lossyConn struct {
	net.Conn
	read, written int
	total         *atomic.Int64 // of all connections, in both directions
}

// pass takes the time that n more bytes need.
func (c *lossyConn) pass(count *int, n int) {
	time.Sleep(time.Duration(n) * perByte)
	if (*count+n)/lossEvery > *count/lossEvery {
		time.Sleep(retransmission)
	}
	*count += n
	c.total.Add(int64(n))
}

func (c *lossyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), packetBytes)])
	c.pass(&c.read, n)
	return n, err
}

func (c *lossyConn) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		n := min(len(p)-written, packetBytes)
		c.pass(&c.written, n)
		n, err = c.Conn.Write(p[written : written+n])
		written += n
	}
	return written, err
}

// openLossy returns a client that starts at n, and the number of bytes on its link.
func openLossy(t *testing.T, c *doozertest.Cluster, n *doozertest.Node) (*client.Client, *atomic.Int64) {
	t.Helper()
	total := new(atomic.Int64)
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := c.Dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return &lossyConn{Conn: conn, total: total}, nil
	}
	db, err := client.Open(t.Context(), "doozer:?ca="+n.Addr(), client.WithDialOptions(grpc.WithContextDialer(dial)))
	if err != nil {
		t.Fatalf("Open = %v, want success", err)
	}
	t.Cleanup(func() {
		db.Close()
		time.Sleep(2 * retransmission) // the last packets pass
	})
	return db, total
}

func TestTransferOutlastsRetransmission(t *testing.T) {
	need.Slow(t)
	value := make([]byte, mebibyte)
	calls := map[string]func(context.Context, *client.Client) error{
		"upload": func(ctx context.Context, db *client.Client) error {
			_, err := db.Set(ctx, "/big", value)
			return err
		},
		"download": func(ctx context.Context, db *client.Client) error {
			_, err := db.Get(ctx, "/big")
			return err
		},
		"watch": func(ctx context.Context, db *client.Client) error {
			for _, err := range db.Watch(ctx, "/big", client.Snapshot()) {
				return err
			}
			return ctx.Err()
		},
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
				mustWrite(t, c.Client(), "/big", value)
				for _, n := range c.Nodes() {
					db, total := openLossy(t, c, n)
					ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
					err := call(ctx, db)
					cancel()
					if moved := total.Load(); err != nil || moved > mebibyte*105/100 {
						t.Errorf("at %s, 1 MiB took %d bytes: %v", n.Name(), moved, err)
					}
				}
			})
		})
	}
}

// The patience with a transfer must not cost a lock if the leader does hang.
func TestLeaderHangsDuringUpload(t *testing.T) {
	need.Slow(t)
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		for i := range 5 { // the leader hangs at different moments between two heartbeats
			leader := c.Leader()
			db := openAt(t, c, leader)
			began := time.Now()
			clock := func() time.Duration { return time.Since(began) }
			s, err := session.Open(t.Context(), db, liveness.Guarded(), liveness.WithClock(clock))
			if err != nil {
				t.Fatal(err)
			}
			held, err := lock.Acquire(t.Context(), s, "job")
			if err != nil {
				t.Fatal(err)
			}
			c.SlowClients(doozertest.Link{BitsPerSecond: 1e6})
			time.AfterFunc(3*time.Second+time.Duration(i)*500*time.Millisecond, leader.Freeze)
			result := make(chan error)
			go func() {
				ctx, cancel := context.WithTimeout(t.Context(), 2*perMebibyte)
				defer cancel()
				_, err := db.Set(ctx, "/big", make([]byte, mebibyte))
				result <- err
			}()
			for pending := true; pending; {
				select {
				case err = <-result:
					pending = false
				case <-time.After(100 * time.Millisecond):
				}
				if left := held.Deadline() - clock(); left <= timing.Guarded(session.DefaultTTL).Term {
					t.Errorf("round %d: the command is stopped, %v before the deadline", i, left)
				}
			}
			if err != nil {
				t.Errorf("round %d: Set = %v, want success", i, err)
			}
			s.Close()
			db.Close()
			c.Heal()
			leader.WaitReady()
		}
	})
}
