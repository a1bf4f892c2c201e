package transport

import (
	"context"
	"net"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// Each hop of a tunnel must report a stall, also the last, which is not a grpc connection.
func TestRelaySetsUserTimeout(t *testing.T) {
	var mu sync.Mutex
	var dialed []*net.TCPConn // by the relay
	ls := []net.Listener{loopback.Listen(t), loopback.Listen(t), loopback.Listen(t)}
	nodesAt(t, ls, func(c *Config) {
		chain(c)
		if c.ID != 2 {
			return
		}
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := network.Dial(ctx, addr)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				dialed = append(dialed, conn.(*net.TCPConn))
			}
			return conn, err
		}
	})
	mu.Lock()
	defer mu.Unlock()
	limited := 0
	for _, conn := range dialed {
		raw, err := conn.SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		_ = raw.Control(func(fd uintptr) { // fails if the connection is closed
			if ms, _ := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); ms == 2000 {
				limited++
			}
		})
	}
	if limited < 8 {
		t.Errorf("%d connections have a user timeout, want 8: two lanes each of two sessions and two tunnels", limited)
	}
}
