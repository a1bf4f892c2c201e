package failover

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// outside is the host of the tests' clients, which are on none of the other hosts.
const outside = "outside"

// everyone stands for all hosts in a cut.
const everyone = "everyone"

// network connects hosts. A host is a name for a set of processes. Others reach its
// servers through links. A link identifies the host of each client by its socket, so a
// host can be disconnected from some hosts but not from others. A connection to a
// server's own address is local to its host.
type network struct {
	t *testing.T
	// direct means that servers have no links, which cost time. Hosts can't be
	// disconnected then.
	direct bool

	mu    sync.Mutex               // guards the fields below
	links map[string][]*proxy.Link // to the servers of each host
	pids  map[string][]func() int  // by host
	cut   string                   // host that is disconnected from others; "" if none
	from  []string                 // the others
	// clients has the hosts of connections. They are looked up only during a cut,
	// because this costs more than everything else that a link does, and would
	// distort the measurements.
	clients map[*net.TCPConn]string
}

func newNetwork(t *testing.T) *network {
	return &network{t: t, links: map[string][]*proxy.Link{}, pids: map[string][]func() int{}}
}

// own assigns a process to a host. pid returns 0 while the process is not running.
func (n *network) own(host string, pid func() int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pids[host] = append(n.pids[host], pid)
}

// front returns the address at which others reach a server of host that listens at
// target.
func (n *network) front(host, target string) string {
	n.t.Helper()
	if n.direct {
		return target
	}
	l, err := proxy.New(target, proxy.Options{Addr: loopback.Addr(n.t)})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(l.Close)
	n.add(host, l)
	return l.Addr()
}

// add adds a link to a server of host.
func (n *network) add(host string, l *proxy.Link) {
	l.LimitCutsTo(func(client *net.TCPConn) bool { return n.isCut(client, host) })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links[host] = append(n.links[host], l)
}

// disconnect stops the traffic between a host and others, in both directions. Data is
// held back without an error at either end. There is only one cut at a time.
func (n *network) disconnect(host string, others ...string) {
	n.t.Helper()
	n.mu.Lock()
	n.cut = host
	n.from = others
	n.clients = map[*net.TCPConn]string{}
	links := n.touched()
	n.mu.Unlock()
	for _, l := range links {
		if err := l.Cut(proxy.Both); err != nil {
			n.t.Fatal(err)
		}
	}
}

// disconnectAll is like disconnect, but no host reaches any other.
func (n *network) disconnectAll() { n.t.Helper(); n.disconnect(everyone) }

// reopen ends a cut only for connections to the servers of the given hosts.
func (n *network) reopen(hosts ...string) {
	n.mu.Lock()
	var links []*proxy.Link
	for _, host := range hosts {
		links = append(links, n.links[host]...)
	}
	n.mu.Unlock()
	for _, l := range links {
		l.Heal()
	}
}

// heal ends a cut.
func (n *network) heal() {
	n.mu.Lock()
	links := n.touched()
	n.cut, n.from = "", nil
	n.mu.Unlock()
	for _, l := range links {
		l.Heal()
	}
}

// touched returns the links that may connect the hosts of the current cut. n.mu is
// held.
func (n *network) touched() (all []*proxy.Link) {
	for host, links := range n.links {
		if n.cut == everyone || host == n.cut || slices.Contains(n.from, host) {
			all = append(all, links...)
		}
	}
	return all
}

// isCut reports whether a client is disconnected from a host. If the client has
// already closed the connection, its host can't be found. Then its data is held back.
func (n *network) isCut(client *net.TCPConn, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	from, ok := n.clients[client]
	if !ok {
		from = n.hostOf(client)
		n.clients[client] = from
	}
	if n.cut == everyone {
		return from != to
	}
	return from == "" || from == n.cut && slices.Contains(n.from, to) || to == n.cut && slices.Contains(n.from, from)
}

// hostOf returns the host of a client, or "" if the client has closed the connection.
// n.mu is held.
func (n *network) hostOf(client *net.TCPConn) string {
	inode := inodeOf(client.RemoteAddr().(*net.TCPAddr), client.LocalAddr().(*net.TCPAddr))
	if inode == "" || inode == "0" {
		return ""
	}
	for host, all := range n.pids {
		for _, pid := range all {
			if id := pid(); id != 0 && hasSocket(id, inode) {
				return host
			}
		}
	}
	return outside
}

// hasSocket reports whether a process has the socket with the given inode.
func hasSocket(pid int, inode string) bool {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	fds, err := os.ReadDir(dir)
	if err != nil {
		return false // it has exited
	}
	return slices.ContainsFunc(fds, func(fd os.DirEntry) bool {
		to, err := os.Readlink(filepath.Join(dir, fd.Name()))
		return err == nil && strings.TrimPrefix(to, "socket:") == "["+inode+"]"
	})
}
