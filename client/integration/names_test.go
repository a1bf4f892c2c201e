package integration

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/testutil/nameserver"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/test/child"
)

// nameServer replaces the machine's DNS resolver in a test.
type nameServer struct {
	mu    sync.Mutex
	srv   map[string]netip.AddrPort // all records point to host.test
	hosts map[string][]netip.Addr
}

// nameServerAddr is the address of the running nameServer, or nil.
var nameServerAddr atomic.Pointer[string]

// TestMain replaces the resolver once. A test can't do that, because gRPC reads the
// variable on goroutines that no test can wait for.
func TestMain(m *testing.M) {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		addr := nameServerAddr.Load()
		if addr == nil {
			return nil, errors.New("the test has no name server")
		}
		return new(net.Dialer).DialContext(ctx, "udp", *addr)
	}}
	child.Main(m, map[string]func(){"instance": instance, "server": flagServer, "worker": onceWorker})
}

func startNameServer(t *testing.T) *nameServer {
	s := &nameServer{srv: map[string]netip.AddrPort{}, hosts: map[string][]netip.Addr{}}
	addr := nameserver.Start(t, "127.0.0.1:0", s.records)
	nameServerAddr.Store(&addr)
	t.Cleanup(func() { nameServerAddr.Store(nil) })
	return s
}

// set makes an SRV record of name point to addr.
func (s *nameServer) set(name, addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.srv[name] = netip.MustParseAddrPort(addr)
	s.hosts["host.test."] = []netip.Addr{s.srv[name].Addr()}
}

func (s *nameServer) records(name string) (r nameserver.Records) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Addrs = s.hosts[name]
	if srv, ok := s.srv[name]; ok {
		r.SRV = []net.SRV{{Target: "host.test.", Port: srv.Port()}}
	}
	return r
}

func startNode(t *testing.T, dir string) *boot.Node {
	t.Helper()
	n, err := boot.Start(boot.Config{DataDir: dir, Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "false"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Stop(context.Background()) })
	return n
}

// A client finds its node by SRV records that appear late, and finds it again after
// the node has returned with another address.
func TestSRV(t *testing.T) {
	names := startNameServer(t)
	dir := t.TempDir()
	if _, err := client.Open(t.Context(), "doozer:?srv=store.test"); !errors.Is(err, client.ErrUnreachable) {
		t.Fatal("without records:", err)
	}
	c, err := client.Open(t.Context(), "doozer:?srv=store.test", client.WithoutWait())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 {
		n := startNode(t, dir)
		names.set("_doozer._tcp.store.test.", n.Addr())
		if _, err := c.Set(t.Context(), "/x", nil); err != nil {
			t.Fatal(err)
		}
		n.Stop(t.Context())
	}
}

// The client tries all addresses of a name, even if the first one accepts
// connections but never responds.
func TestSeveralAddresses(t *testing.T) {
	need.Slow(t)
	need.Linux(t, "more than one loopback address")
	names := startNameServer(t)
	n := startNode(t, t.TempDir())
	port := strconv.Itoa(int(netip.MustParseAddrPort(n.Addr()).Port()))
	for _, silent := range []string{"127.0.0.2", "127.0.0.3"} {
		lis, err := net.Listen("tcp", net.JoinHostPort(silent, port))
		if err != nil {
			t.Fatal(err)
		}
		defer lis.Close()
	}
	names.mu.Lock()
	names.hosts["all.test."] = []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.3"), netip.MustParseAddr("127.0.0.1")}
	names.mu.Unlock()
	c, err := client.Open(t.Context(), net.JoinHostPort("all.test", port), client.WithoutWait(), client.WithTimeout(20*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Set(t.Context(), "/x", nil); err != nil {
		t.Fatal(err)
	}
}
