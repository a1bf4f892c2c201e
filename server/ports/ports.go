// Package ports (internal to doozer) opens the ports of a node, and chooses the addresses that
// flags leave open. Its errors name the flag and a remedy.
package ports

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/internal/sys/names"
	"github.com/doozer-store/doozer/internal/sys/repeatlog"
)

// Network opens the listeners and connections of a node.
type Network struct {
	// Custom replaces TCP if it is not nil; see boot.Network.
	Custom interface {
		Listen(addr string) (net.Listener, error)
		Dial(ctx context.Context, addr string) (net.Conn, error)
	}
	// Names looks up the hosts of addresses. It is required without Custom.
	Names *names.Cache
	// Refused returns the counter of the connections that the named port has closed.
	Refused func(port string) prometheus.Counter
	Log     *slog.Logger
	// KeysRequired means that the node has a key, and serves no caller without credentials.
	KeysRequired bool
}

func (n Network) listen(addr string) (net.Listener, error) {
	if n.Custom == nil {
		return n.Names.Listen(context.Background(), addr)
	}
	return n.Custom.Listen(addr)
}

// Dial opens a connection.
func (n Network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.Custom == nil {
		return n.Names.Dial(ctx, new(net.Dialer), addr)
	}
	return n.Custom.Dial(ctx, addr)
}

// Resolve looks up the host of addr. Call it before a Dial that is not repeated.
func (n Network) Resolve(ctx context.Context, addr string) {
	if n.Custom == nil {
		n.Names.Prepare(ctx, addr)
	}
}

// DialOption makes gRPC use the network.
func (n Network) DialOption() grpc.DialOption { return grpc.WithContextDialer(n.Dial) }

// Kind describes one of a node's ports. reserve is the share of the reserved file
// descriptors, in quarters, that the port leaves free. Clients must leave all of them
// free, so that they can't block the probes, and neither clients nor probes can block
// the peers.
type Kind struct {
	flag, name string
	reserve    uint64
}

// The ports of a node.
var (
	Client = Kind{"--listen", "client", 4}
	Etcd   = Kind{"--etcd", "etcd", 4}
	Web    = Kind{"--web", "web", 3}
	Peer   = Kind{"--peer-listen", "peer", 2}
)

// reservedFiles returns how many file descriptors clients must leave free in a
// process that can open limit files. A node in a cluster of five needs about that
// many for itself, including files that it opens briefly. If the limit is very low,
// the result is a quarter of the limit, so that some clients can connect.
func reservedFiles(limit uint64) uint64 { return min(limit/4, 32) }

// Port is a listener that leaves file descriptors for the node itself. Without a
// free descriptor, the node would fail at the next log segment or checkpoint.
// Therefore the port closes excess connections from any source.
type Port struct {
	net.Listener
	kind     Kind
	refused  prometheus.Counter
	log      *slog.Logger
	refusals repeatlog.Log

	mu     sync.Mutex
	recent []recentConn // accepted in the last HandshakeTimeout
	hungUp bool
}

type recentConn struct {
	net.Conn
	since time.Time
}

// HandshakeTimeout limits the handshake of connections to the servers that run
// before the node serves clients.
const HandshakeTimeout = 10 * time.Second

// Open listens at addr. If addr has this machine's name and that resolves to loopback,
// Open may listen on all addresses instead; see leaveLoopback.
func (n Network) Open(kind Kind, addr string) (*Port, error) {
	lis, err := n.listen(addr)
	if err == nil && isHiddenLoopback(addr, lis) {
		lis, err = n.leaveLoopback(kind, addr, lis)
	}
	if err != nil {
		return nil, listenError(kind.flag, addr, err)
	}
	return &Port{Listener: lis, kind: kind, refused: n.Refused(kind.name), log: n.Log}, nil
}

// listenError adds the flag and a remedy to err.
func listenError(flag, addr string, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s: port %s is in use by another process: stop that process or use another address", flag, addr)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%s: this machine does not have the address %s: use an existing one, "+
			"and set the address that others dial with --advertise or --peer-advertise", flag, addr)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%s: this user may not listen on port %s: use a port above 1023", flag, addr)
	case errors.As(err, new(*net.DNSError)):
		return fmt.Errorf("%s: can't resolve the host of %s: use an IP address, or fix the name resolution (%w)", flag, addr, err)
	}
	return fmt.Errorf("%s: %w", flag, err)
}

// Accept implements net.Listener. It returns the original connection, because gRPC
// and the transport set options that depend on its type.
func (p *Port) Accept() (net.Conn, error) {
	for {
		c, err := p.Listener.Accept()
		if err != nil {
			return nil, err
		}
		limit := openFilesLimit()
		if descriptor(c)+reservedFiles(limit)*p.kind.reserve/4 < limit {
			p.remember(c)
			return c, nil
		}
		_ = c.Close()
		p.refuse("the process has nearly reached its limit of open files; raise it (ulimit -n, LimitNOFILE=)", limit)
	}
}

func (p *Port) remember(conn net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hungUp {
		_ = conn.Close()
		return
	}
	now := time.Now()
	old := 0
	for old < len(p.recent) && now.Sub(p.recent[old].since) > HandshakeTimeout {
		old++
	}
	p.recent = append(slices.Delete(p.recent, 0, old), recentConn{conn, now})
}

// CloseRecent closes the connections of the last HandshakeTimeout, and all later ones. A gRPC
// server that stops waits for handshakes, and a silent program never completes one.
func (p *Port) CloseRecent() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hungUp = true
	for _, conn := range p.recent {
		_ = conn.Close()
	}
	p.recent = nil
}

// Close implements net.Listener.
func (p *Port) Close() error {
	p.refusals.Close()
	return p.Listener.Close()
}

// Surplus records that the port's server has closed a connection beyond its limit.
func (p *Port) Surplus(limit int) {
	p.refuse("the port has reached its limit of connections; find the program that opens them", uint64(limit))
}

func (p *Port) refuse(why string, limit uint64) {
	p.refused.Inc()
	p.refusals.Add(why, nil, func(times int) {
		p.log.Warn("closing new connections: "+why, "port", p.kind.name, "closed", times, "limit", limit)
	})
}

// openFilesLimit returns the maximum number of open files of this process. Go's
// runtime has raised it to the hard limit at the start.
func openFilesLimit() uint64 {
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err != nil {
		return 1 << 62 // unknown: no limit
	}
	return uint64(r.Cur)
}

// descriptor returns the file descriptor of a connection. The system always assigns
// the lowest free number, so all lower ones are in use.
func descriptor(c net.Conn) uint64 {
	var n uint64
	if s, ok := c.(syscall.Conn); ok {
		if raw, err := s.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { n = uint64(fd) }) // fails if the connection is closed
		}
	}
	return n
}
