package boot

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"
)

// portKind describes one of a node's listeners. reserve is the share of the
// reserved file descriptors, in quarters, that the listener leaves free. Clients
// must leave all of them free, so that they can't block the probes, and neither
// clients nor probes can block the peers.
type portKind struct {
	flag, name string
	reserve    uint64
}

var (
	clientPort = portKind{"--listen", "client", 4}
	webPort    = portKind{"--web", "web", 3}
	peerPort   = portKind{"--peer-listen", "peer", 2}
)

// reservedFiles returns how many file descriptors clients must leave free in a
// process that can open limit files. A node in a cluster of five needs about that
// many for itself, including files that it opens briefly. If the limit is very low,
// the result is a quarter of the limit, so that some clients can connect.
func reservedFiles(limit uint64) uint64 { return min(limit/4, 32) }

// port is a listener that leaves file descriptors for the node itself. Without a
// free descriptor, the node would fail at the next log segment or checkpoint.
// Therefore the port closes excess connections from any source.
type port struct {
	net.Listener
	portKind
	refused prometheus.Counter
	log     *slog.Logger
	callers callers

	// Owned by the goroutine that accepts connections.
	surplus int // connections closed since the last log message
	lastLog time.Time
}

// portLogInterval is the minimum interval between log messages about a port.
const portLogInterval = 10 * time.Second

// handshakeTimeout limits the handshake of connections to the servers that run
// before the node serves clients.
const handshakeTimeout = 10 * time.Second

// callers holds the connections that a port has accepted in the last
// handshakeTimeout. A gRPC server that stops waits for handshakes, and a silent
// program never completes one, so its connection must be closed.
type callers struct {
	mu     sync.Mutex
	recent []caller
	closed bool
}

type caller struct {
	net.Conn
	since time.Time
}

func (c *callers) add(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		_ = conn.Close()
		return
	}
	now := time.Now()
	old := 0
	for old < len(c.recent) && now.Sub(c.recent[old].since) > handshakeTimeout {
		old++
	}
	c.recent = append(slices.Delete(c.recent, 0, old), caller{conn, now})
}

// close closes the recent connections, and those that are added later.
func (c *callers) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, conn := range c.recent {
		_ = conn.Close()
	}
	c.recent = nil
}

func (n *Node) openPort(kind portKind, addr string) (net.Listener, error) {
	lis, err := n.network.listen(addr)
	if err != nil {
		return nil, listenError(kind.flag, addr, err)
	}
	return &port{Listener: lis, portKind: kind, refused: n.metrics.RefusedConnections(kind.name), log: n.cfg.Logger}, nil
}

// listenError adds the flag and a remedy to err.
func listenError(flag, addr string, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s: port %s is in use by another process: stop that process or use another address", flag, addr)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%s: this machine does not have the address %s: use an existing one, and set the address that others dial with --advertise or --peer-advertise", flag, addr)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%s: this user may not listen on port %s: use a port above 1023", flag, addr)
	case errors.As(err, new(*net.DNSError)):
		return fmt.Errorf("%s: can't resolve the host of %s: use an IP address, or fix the name resolution (%w)", flag, addr, err)
	}
	return fmt.Errorf("%s: %w", flag, err)
}

// dialAddr returns the address that others dial to reach lis: the given host, and
// the actual port. It keeps a host name, because the IP address that the name has
// here may not be reachable from elsewhere.
func dialAddr(given string, lis net.Listener) string {
	host, _, _ := net.SplitHostPort(given) // validated by prepare
	if address.IsAny(host) {
		return lis.Addr().String()
	}
	_, port, _ := net.SplitHostPort(lis.Addr().String())
	return net.JoinHostPort(host, port)
}

// choosePeerListen sets PeerListen if --peer-listen is missing. The default is this
// node's address in --cluster. A node that joined, a single node that others may
// join, and a node that has moved to another machine derive it from their client port
// instead.
func (n network) choosePeerListen(o *address.Own, id *datadir.Identity, cluster string) {
	own := id.Addresses[id.Name]
	if id.Joined() {
		_ = n.listenAsFirstMember(o, cluster, id.Name) // the list was parsed before
	}
	moved := id.Ready && o.PeerListen == "" && n.isElsewhere(own)
	if o.Listen != DefaultListen && (moved || id.Joined() || cluster == "" && len(id.Members) == 1) {
		o.DerivePeers()
	}
	o.PeerListen = cmp.Or(o.PeerListen, own)
}

// listenAsFirstMember sets the PeerListen of a node that joins or has joined, if it
// is missing. It uses the address that --cluster has for the node's name, unless
// that belongs to another machine.
func (n network) listenAsFirstMember(o *address.Own, cluster, name string) error {
	if cluster == "" || o.PeerListen != "" {
		return nil
	}
	members, err := address.ParseCluster(cluster)
	if addr := address.ByName(members)[name]; addr != "" && !n.isElsewhere(addr) {
		o.PeerListen = addr
	}
	return err
}

// advertise sets the addresses in o that flags leave open. clients and peers are the
// addresses of the listeners.
func advertise(o *address.Own, id *datadir.Identity, cluster, clients, peers string, log *slog.Logger) {
	o.Advertise = cmp.Or(o.Advertise, clients)
	h := address.Home{Given: id.Addresses[id.Name], Listened: id.Listened, Dialled: len(id.Members) > 1, Current: cluster != ""}
	if o.AdvertisePeers(h, peers) {
		log.Warn("--peer-listen has changed, but the other nodes still dial this node's address in --cluster; if that does not lead here, add --peer-advertise HOST:PORT",
			"address", h.Given, "peer-listen", o.PeerListen, "was", cmp.Or(h.Listened, h.Given))
	}
}

// isElsewhere reports whether the host of an address certainly belongs to another
// machine.
func (n network) isElsewhere(addr string) bool {
	lis, err := n.listen(net.JoinHostPort(address.Host(addr), "0"))
	if err == nil {
		_ = lis.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// logMove logs changes of the addresses that this node advertises.
func (n *Node) logMove() {
	for _, a := range []struct{ field, now, who, flag string }{
		{"addr", n.addrs.Advertise, "clients", "--advertise"}, {"peer-addr", n.addrs.PeerAdvertise, "the other nodes", "--peer-advertise"},
	} {
		if was, ok := n.file(ctl.Path(n.id.ID, a.field)); ok && was != a.now {
			n.cfg.Logger.Info("the address for "+a.who+" has changed; if the new one is wrong, add "+a.flag+" HOST:PORT", "now", a.now, "was", was)
		}
	}
}

// warnLoopback warns if a node of a cluster on several machines advertises a
// loopback address to clients.
func (n *Node) warnLoopback() {
	elsewhere := slices.ContainsFunc(slices.Collect(maps.Values(n.id.Addresses)), func(addr string) bool { return !address.IsLoopback(addr) })
	if elsewhere && address.IsLoopback(n.addrs.Advertise) {
		n.cfg.Logger.Warn("clients on other machines can't reach this node, which advertises a loopback address; add --listen HOST:PORT or --advertise HOST:PORT", "clients", n.addrs.Advertise)
	}
}

// Accept implements net.Listener. It returns the original connection, because gRPC
// and the transport set options that depend on its type.
func (p *port) Accept() (net.Conn, error) {
	for {
		c, err := p.Listener.Accept()
		if err != nil {
			return nil, err
		}
		limit := openFilesLimit()
		if descriptor(c)+reservedFiles(limit)*p.reserve/4 < limit {
			p.callers.add(c)
			return c, nil
		}
		_ = c.Close()
		p.refuse("the process has nearly reached its limit of open files; raise it (ulimit -n, LimitNOFILE=)", limit)
	}
}

// refusedSurplus records that the port's server has closed a connection beyond its
// limit. It is called on the goroutine that accepts connections.
func (p *port) refusedSurplus(conns int) {
	p.refuse("the port has reached its limit of connections; find the program that opens them", uint64(conns))
}

func (p *port) refuse(why string, limit uint64) {
	p.refused.Inc()
	p.surplus++
	if time.Since(p.lastLog) < portLogInterval {
		return
	}
	p.log.Warn("closing new connections: "+why, "port", p.name, "closed", p.surplus, "limit", limit)
	p.surplus, p.lastLog = 0, time.Now()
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
