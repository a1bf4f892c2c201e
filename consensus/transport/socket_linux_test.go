package transport

import (
	"context"
	"net"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// Each hop of a tunnel must report a stall, also the last, which is not a grpc connection.
func TestRelaySetsUserTimeout(t *testing.T) {
	var mu sync.Mutex
	var dialed []net.Conn // by the relay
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
				dialed = append(dialed, conn)
			}
			return conn, err
		}
	})
	mu.Lock()
	defer mu.Unlock()
	limited := 0
	for _, conn := range dialed {
		withSocket(conn, func(fd int) {
			if ms, _ := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); ms == 2000 {
				limited++
			}
		})
	}
	if limited < 8 {
		t.Errorf("%d connections have a user timeout, want 8: two lanes each of two sessions and two tunnels", limited)
	}
}

// With a user timeout, a single lost keepalive probe would close a connection.
func TestDialTurnsKeepAliveOff(t *testing.T) {
	lis := loopback.Listen(t)
	defer lis.Close()
	conn, err := new(Transport).dialTCP(t.Context(), lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	on := -1
	withSocket(conn, func(fd int) { on, err = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE) })
	if on != 0 || err != nil {
		t.Errorf("SO_KEEPALIVE = %d, %v; want 0", on, err)
	}
}

func TestPacketBytes(t *testing.T) {
	lis := loopback.Listen(t)
	defer lis.Close()
	const options = 40 // the most that TCP's header can take from a segment
	for segment, want := range map[int]int{1460: 1460, 8961: 8961, 20_000: maxPacketBytes} {
		d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
			return raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, segment) })
		}}
		conn, err := d.Dial("tcp", lis.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if got := packetBytes(conn); got > want || got < want-options {
			t.Errorf("with segments of %d bytes, packetBytes = %d, want about %d", segment, got, want)
		}
		_ = conn.Close()
	}
}
