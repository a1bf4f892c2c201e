package transport

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// setUserTimeout makes the kernel close a TCP connection whose data remains unacknowledged
// for d. grpc does this for its own connections. If it fails, pings detect a stall later.
func setUserTimeout(conn net.Conn, d time.Duration) {
	withSocket(conn, func(fd int) {
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
	})
}

// packetBytes returns the amount of data that fills a packet of conn, up to maxPacketBytes.
func packetBytes(conn net.Conn) int {
	size := maxPacketBytes
	withSocket(conn, func(fd int) {
		if segment, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_MAXSEG); err == nil {
			size = min(size, segment)
		}
	})
	return size
}

// withSocket calls fn with the descriptor of conn, if that is an open TCP connection.
func withSocket(conn net.Conn, fn func(fd int)) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { fn(int(fd)) })
	}
}
