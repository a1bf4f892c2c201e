// Package memnet is an in-memory network for tests with testing/synctest. Time
// advances only while every goroutine is blocked. So deadlines, handshakes, probes
// and elections don't depend on the speed of the machine, and tests can check times
// to the millisecond.
package memnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Net connects listeners with dialers. It never reuses an address. The zero value
// is an empty network.
type Net struct {
	// Else dials addresses outside this network. If it is nil, they are unreachable.
	Else func(ctx context.Context, addr string) (net.Conn, error)

	mu     sync.Mutex
	last   int
	listen map[string]*listener
}

// Host is the prefix of every address. It has the length of a loopback address, so
// that tables keep their width.
const Host = "127.9.9."

// Free returns an address without a listener.
func (n *Net) Free() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last++
	const ports = 50000
	return fmt.Sprintf("%s%d:%d", Host, 1+n.last/ports, 10000+n.last%ports)
}

// Listen listens at a new address.
func (n *Net) Listen() net.Listener { return n.ListenAt(n.Free()) }

// ListenAt listens at addr, which is IP:PORT and must not have a listener.
func (n *Net) ListenAt(addr string) net.Listener {
	l := &listener{n: n, addr: tcpAddr(addr)}
	l.changed.L = &l.mu
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listen == nil {
		n.listen = make(map[string]*listener)
	}
	n.listen[addr] = l
	return l
}

// Ports is a Net with the methods of boot.Network, for nodes.
type Ports struct{ *Net }

// Listen is like ListenAt. It never returns an error.
func (p Ports) Listen(addr string) (net.Listener, error) { return p.ListenAt(addr), nil }

// Dial connects to addr. Like the kernel, it does not wait for Accept, and fails with
// ECONNREFUSED if nothing listens.
func (n *Net) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if !strings.HasPrefix(addr, Host) {
		if n.Else != nil {
			return n.Else(ctx, addr)
		}
		return nil, fmt.Errorf("dial %s: the address is not in the simulated network", addr)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	n.mu.Lock()
	l := n.listen[addr]
	n.mu.Unlock()
	if l != nil {
		if near, far := Pipe(tcpAddr(n.Free()), l.addr); l.add(far) {
			return near, nil
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: tcpAddr(addr), Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}

func tcpAddr(addr string) net.Addr {
	a, _ := netip.ParseAddrPort(addr) // nothing can listen at an invalid address
	return net.TCPAddrFromAddrPort(a)
}

// listener accepts no new connections after Close. Close leaves accepted connections
// open.
type listener struct {
	n    *Net
	addr net.Addr

	mu       sync.Mutex
	changed  sync.Cond
	backlog  []net.Conn
	closed   bool
	deadline deadline
}

// add puts c into the backlog. It returns false if l is closed.
func (l *listener) add(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.backlog = append(l.backlog, c)
		l.changed.Broadcast()
	}
	return !l.closed
}

func (l *listener) Accept() (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		switch {
		case l.closed:
			return nil, net.ErrClosed
		case l.deadline.passed():
			return nil, os.ErrDeadlineExceeded
		case len(l.backlog) > 0:
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
		l.changed.Wait()
	}
}

// SetDeadline is like that of net.TCPListener.
func (l *listener) SetDeadline(t time.Time) error {
	l.deadline.set(t, &l.changed)
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Close() error {
	l.n.mu.Lock()
	if addr := l.addr.String(); l.n.listen[addr] == l {
		delete(l.n.listen, addr)
	}
	l.n.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	for _, c := range l.backlog {
		_ = c.Close()
	}
	l.closed, l.backlog = true, nil
	l.changed.Broadcast()
	return nil
}
