package failover

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/redis/redistest"
)

// hosts is the usual number of hosts in a group.
const hosts = 3

// host is a simulated machine, with a Redis server and its sidecar.
type host struct {
	name  string
	redis *server
	// addr is the address behind front. With TLS, only the test itself uses redis.Addr.
	addr string
	// front is the address at which others reach the Redis server.
	front string
	// agent is the path of the program that runs its agent.
	agent string
	// dir is the directory of its agent.
	dir string

	t       *testing.T
	log     string
	sidecar atomic.Pointer[testbed.Process] // its Sentinel or its agent; set by the test's goroutine
	start   func() (*testbed.Process, error)
}

func (h *host) killSidecar() { h.sidecar.Load().Kill() }

func (h *host) signalSidecar(s syscall.Signal) {
	h.t.Helper()
	if err := h.sidecar.Load().Signal(s); err != nil {
		h.t.Fatal(err)
	}
}

// startSidecar starts the sidecar if it is not running.
func (h *host) startSidecar() {
	h.t.Helper()
	if h.sidecar.Load().Pid() > 0 {
		return
	}
	p, err := h.start()
	if err != nil {
		h.t.Fatal(err)
	}
	h.sidecar.Store(p)
}

// system chooses one of the Redis servers as the master and directs clients to
// it.
type system interface {
	// master returns the host to which clients are directed, or "" without a master.
	master() string
	// client returns a client that follows the master over at most one connection,
	// made with dial.
	client(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *redis.Client
	// change requests another master, and may return before there is one.
	change() error
	// settled reports whether all agree on a master and consider no server down. If
	// not, it also returns the reason.
	settled() (bool, string)
}

// group is some hosts and the system that manages them.
type group struct {
	t     *testing.T
	net   *network
	hosts []*host
	system
	// store is doozer's store. It is nil for other systems.
	store *store
	// cert is the certificate of all servers and agents. It is nil without TLS.
	cert *redistest.Certificate
	// backup gives the master of each trial a replica outside the group.
	backup bool
	// varied adds more kinds of data to each trial, and compares the servers at its end.
	varied bool
}

// newHosts creates hosts with running servers. Unless cert is nil, the servers use TLS.
func newHosts(t *testing.T, n *network, count int, cert *redistest.Certificate, conf ...string) []*host {
	t.Helper()
	conf = append([]string{"enable-debug-command yes"}, conf...)
	var all []*host
	for _, name := range []string{"a", "b", "c", "d", "e"}[:count] {
		h := &host{name: name, redis: startServer(t, name, conf...), t: t, log: filepath.Join(t.TempDir(), "sidecar.log")}
		h.addr = h.redis.Addr
		if cert != nil {
			h.addr = h.redis.ListenTLS(cert)
		}
		h.front = n.front(name, h.addr)
		ip, port, _ := net.SplitHostPort(h.front)
		h.redis.Do("CONFIG", "SET", "replica-announce-ip", ip, "replica-announce-port", port)
		h.redis.Append("replica-announce-ip " + ip + "\nreplica-announce-port " + port)
		n.own(name, h.redis.Pid)
		n.own(name, func() int { return h.sidecar.Load().Pid() })
		t.Cleanup(func() {
			if p := h.sidecar.Load(); p != nil {
				p.Kill()
			}
			if t.Failed() {
				t.Logf("the sidecar of %s, end of its log:\n%s", name, testbed.Tail(h.log, 40))
			}
		})
		all = append(all, h)
	}
	return all
}

// host returns the host with the given name, or nil.
func (g *group) host(name string) *host {
	i := slices.IndexFunc(g.hosts, func(h *host) bool { return h.name == name })
	if i < 0 {
		return nil
	}
	return g.hosts[i]
}

// at returns the name of the host with the given front.
func at(hosts []*host, front string) string {
	for _, h := range hosts {
		if h.front == front {
			return h.name
		}
	}
	return ""
}

// neighbors returns the names of the group's hosts other than h.
func (g *group) neighbors(h *host) (names []string) {
	for _, o := range g.hosts {
		if o != h {
			names = append(names, o.name)
		}
	}
	return names
}

// separate disconnects a host from the other hosts of the group, but not from doozer and clients.
func (g *group) separate(h *host) {
	g.t.Helper()
	g.net.disconnect(h.name, g.neighbors(h)...)
}

// isolate disconnects a host from all others and from clients.
func (g *group) isolate(h *host) {
	g.t.Helper()
	others := append(g.neighbors(h), outside)
	if g.store != nil {
		others = append(others, g.store.hosts...)
	}
	g.net.disconnect(h.name, others...)
}

// awaitRecovery waits until the group has recovered: there is one master, the
// replicas have all its data, and the system reports this.
func (g *group) awaitRecovery() {
	g.t.Helper()
	first := true
	testbed.Eventually(g.t, settleLimit, "the group has recovered", func() (bool, string) {
		if !first {
			time.Sleep(settleEvery)
		}
		first = false
		g.startAll()
		if s, ok := g.system.(*agents); ok {
			s.upgradeAsAdvised()
		}
		m := g.host(g.master())
		if m == nil {
			return false, "there is no master"
		}
		return g.follow(m)
	})
}

// startAll starts processes that are not running, as a service manager would. On a
// busy machine an agent may kill a Redis that seems to hang. And an agent may exit if
// it starts while the previous one's session is still alive.
func (g *group) startAll() {
	g.t.Helper()
	for _, h := range g.hosts {
		if !h.redis.Running() {
			h.redis.Run()
		}
		h.startSidecar()
	}
}

const (
	settleLimit = 3 * time.Minute
	// settleEvery is the pause between checks, each of which queries all processes.
	settleEvery = 40 * time.Millisecond
)

// replication returns the replication section of a server's INFO, or a field error.
func (h *host) replication() map[string]string {
	s, err := h.redis.Try("INFO", "replication")
	if err != nil {
		return map[string]string{"error": err.Error()}
	}
	return fields(s)
}

// follow reports whether m is the master of the other servers and whether all
// servers report this.
func (g *group) follow(m *host) (bool, string) {
	its := m.replication()
	if its["role"] != "master" {
		return false, m.name + ", the master: " + its["role"] + its["error"]
	}
	acknowledged := 0
	for i := 0; its[fmt.Sprint("slave", i)] != ""; i++ {
		s := its[fmt.Sprint("slave", i)]
		if !strings.Contains(s, "state=online") {
			return false, "a replica of " + m.name + ": " + s
		}
		if !strings.Contains(s, ",offset=0,") { // connections of gates always have offset 0
			acknowledged++
		}
	}
	// After a full copy, a replica is online but gets no data until its first
	// acknowledgement.
	if want := len(g.hosts) - 1; acknowledged < want {
		if its["master_repl_offset"] == "0" {
			// A new master sends nothing for 10 s that a replica could acknowledge.
			if _, err := m.redis.Try("PUBLISH", "rig", ""); err != nil {
				return false, err.Error()
			}
		}
		return false, fmt.Sprintf("%d of %d replicas of %s have acknowledged data", acknowledged, want, m.name)
	}
	for _, h := range g.hosts {
		if h == m {
			continue
		}
		i := h.replication()
		if i["role"] != "slave" || net.JoinHostPort(i["master_host"], i["master_port"]) != m.front || i["master_link_status"] != "up" {
			return false, h.name + ": " + i["role"] + " of " + i["master_port"] +
				" " + i["master_link_status"] + i["error"] + ", the master is " + m.name + " " + m.front
		}
		if i["master_repl_offset"] != its["master_repl_offset"] {
			return false, h.name + " is at " + i["master_repl_offset"] + " of " + its["master_repl_offset"]
		}
	}
	return g.settled()
}

// tilts returns how often Sentinels have entered TILT mode.
func (g *group) tilts() (n int) {
	for _, h := range g.hosts {
		if b, err := os.ReadFile(h.log); err == nil {
			n += strings.Count(string(b), "+tilt")
		}
	}
	return n
}
