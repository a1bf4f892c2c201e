package transfer

import (
	"context"
	"net"
	"syscall"
	"time"
)

// Link shows whether the peer of a TCP connection reads. The return of a write doesn't show
// that: the kernel wakes a writer only when a third of its buffer is free, which can take a
// slow reader many seconds.
//
// The zero Link knows nothing. Its methods are safe for concurrent use.
type Link struct{ socket syscall.RawConn }

// LinkOf returns the Link of c. A connection that wraps another must have the method NetConn, as
// tls.Conn has. If LinkOf finds no socket, it returns the zero Link.
func LinkOf(c net.Conn) Link {
	switch c := c.(type) {
	case *net.TCPConn:
		socket, _ := c.SyscallConn() // nil after an error
		return Link{socket}
	case interface{ NetConn() net.Conn }:
		return LinkOf(c.NetConn())
	}
	return Link{}
}

// Draining reports whether bytes wait in the kernel, and the peer has taken some within d. If no
// bytes wait, the connection is not what blocks a writer. Except on Linux, Draining returns false.
func (l Link) Draining(d time.Duration) bool {
	draining := false
	if l.socket != nil {
		_ = l.socket.Control(func(fd uintptr) { draining = isDraining(int(fd), d) }) // fails only if it is closed
	}
	return draining
}

type linkKey struct{}

// WithLink returns a context for the requests of the connection c.
func WithLink(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, linkKey{}, LinkOf(c))
}
