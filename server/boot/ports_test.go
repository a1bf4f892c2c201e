package boot

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/output"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/datadir"
)

func TestKeepFree(t *testing.T) {
	for _, c := range []struct{ limit, want uint64 }{{40, 10}, {64, 16}, {128, 32}, {1024, 32}, {1 << 62, 32}} {
		if got := reservedFiles(c.limit); got != c.want {
			t.Errorf("of %d descriptors %d stay free, want %d", c.limit, got, c.want)
		}
	}
}

// TestListenError checks that each error names the flag and a remedy.
func TestListenError(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{syscall.EADDRINUSE, "stop that process or use another address"},
		{syscall.EADDRNOTAVAIL, "this machine does not have the address"},
		{syscall.EACCES, "use a port above 1023"},
		{&net.DNSError{Err: "no such host", Name: "h1"}, "fix the name resolution"},
		{syscall.EAFNOSUPPORT, "not supported"},
	} {
		got := listenError("--listen", "h1:8046", fmt.Errorf("listen: %w", c.err)).Error()
		if !strings.HasPrefix(got, "--listen: ") || !strings.Contains(got, c.want) {
			t.Errorf("%v is reported as %q, want --listen and %q", c.err, got, c.want)
		}
	}
}

// TestDialled checks that a node advertises the host name or IP address that it was
// given, with the actual port.
func TestDialled(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	addr := lis.Addr().String()
	_, port, _ := net.SplitHostPort(addr)
	for given, want := range map[string]string{
		"localhost:0": "localhost:" + port, "h1:8046": "h1:" + port, "127.0.0.1:0": addr, "[::1]:0": "[::1]:" + port,
		":0": addr, "0.0.0.0:0": addr, "[::]:0": addr,
	} {
		if got := dialAddr(given, lis); got != want {
			t.Errorf("%s is advertised as %s, want %s", given, got, want)
		}
	}
}

// TestHostNameIsTold checks that a node advertises its host name, not the IP
// address, to clients and peers.
func TestHostNameIsTold(t *testing.T) {
	n, err := Start(Config{DataDir: t.TempDir(), Listen: "localhost:0", PeerListen: "localhost:0", Web: "false"})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop(t.Context())
	if !strings.HasPrefix(n.Addr(), "localhost:") || !strings.HasPrefix(n.PeerAddr(), "localhost:") {
		t.Errorf("advertised %s to clients, %s to peers", n.Addr(), n.PeerAddr())
	}
}

// TestTellLoopback checks the warning of a node that advertises a loopback address
// to clients, in a cluster on several machines.
func TestTellLoopback(t *testing.T) {
	for _, c := range []struct {
		clients, peers string
		want           bool
	}{
		{"127.0.0.1:8046", "h2:8056", true},
		{"localhost:8046", "10.0.0.2:8056", true},
		{"h1:8046", "h2:8056", false},
		{"127.0.0.1:8046", "127.0.0.1:8057", false},
	} {
		var log output.Buffer
		n := &Node{addrs: address.Own{Advertise: c.clients}, member: &member{id: &datadir.Identity{Addresses: map[string]string{"b": c.peers}}}}
		n.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		if n.warnLoopback(); (log.String() != "") != c.want {
			t.Errorf("clients dial %s, a peer is at %s: logged %q", c.clients, c.peers, log.String())
		}
	}
}

// TestToldPeers checks the default of --peer-advertise: the address in --cluster,
// until the node gets another --peer-listen.
func TestToldPeers(t *testing.T) {
	const list = "a=h1:8056,b=h2:8056,c=h3:8056"
	const far = "a=192.0.2.1:8056,b=192.0.2.2:8056,c=192.0.2.3:8056" // not addresses of this machine
	for _, c := range []struct {
		name          string
		first, now    Config
		clients, want string
		warns         bool
	}{
		{"nothing is new", Config{Cluster: list}, Config{Cluster: list}, "h1:8046", "h1:8056", false},
		{"another port", Config{Cluster: list}, Config{Cluster: list, PeerListen: "h1:9056"}, "h1:8046", "h1:9056", false},
		{"without --cluster", Config{Cluster: list}, Config{PeerListen: "h4:8056"}, "h4:8046", "h4:8056", false},
		{"with --join", Config{Cluster: list}, Config{PeerListen: "h4:8056", Join: "h5:8046"}, "h4:8046", "h4:8056", false},
		{"all addresses, as before", Config{Cluster: list, PeerListen: ":8056"}, Config{Cluster: list, PeerListen: ":8056"}, "h1:8046", "h1:8056", false},
		{"all addresses, another port", Config{Cluster: list, PeerListen: ":8056"}, Config{Cluster: list, PeerListen: "0.0.0.0:9056"}, "h1:8046", "h1:9056", false},
		{"all addresses, of another machine", Config{Cluster: list}, Config{Cluster: list, PeerListen: ":8056"}, "h4:8046", "h4:8056", false},
		{"all addresses, and clients are here", Config{Cluster: list}, Config{Cluster: list, PeerListen: ":9056"}, "127.0.0.1:8046", "h1:9056", false},
		{"a forwarded port", Config{Cluster: list, PeerListen: "10.0.0.1:9"}, Config{Cluster: list, PeerListen: "10.0.0.1:9"}, "h1:8046", "h1:8056", false},
		{"another behind it", Config{Cluster: list, PeerListen: "10.0.0.1:9"}, Config{Cluster: list, PeerListen: "10.0.0.2:9"}, "h1:8046", "h1:8056", true},
		{"moved by --cluster", Config{Cluster: list}, Config{Cluster: "a=h4:8056,b=h2:8056,c=h3:8056", PeerListen: "10.0.0.1:9"}, "h1:8046", "h4:8056", false},
		{"a store of one node", Config{}, Config{PeerListen: "h1:8056"}, "h1:8046", "h1:8056", false},
		{"a store of one node that others may join", Config{}, Config{Listen: "h1:8046"}, "h1:8046", "h1:8056", false},
		{"on loopback", Config{}, Config{Listen: DefaultListen}, DefaultListen, DefaultPeerListen, false},
		{"another machine", Config{Cluster: far}, Config{Cluster: far, Listen: "h4:8046"}, "h4:8046", "h4:8056", false},
		{"another machine, of which nothing is said", Config{Cluster: far}, Config{Cluster: far, Listen: DefaultListen}, DefaultListen, "192.0.2.1:8056", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var logs output.Buffer
			dir := t.TempDir()
			start := func(cfg Config) (told string) {
				id, err := datadir.OpenIdentity(datadir.Flags{DataDir: dir, Name: "a", Cluster: cfg.Cluster, PeerListen: cfg.PeerListen})
				if err != nil {
					t.Fatal(err)
				}
				id.Ready = strings.Contains(id.Addresses["a"], "192.0.2.")
				o := address.Own{Listen: cfg.Listen, PeerListen: cfg.PeerListen}
				network{}.choosePeerListen(&o, id, cfg.Cluster)
				advertise(&o, id, cfg.Cluster, c.clients, o.PeerListen, slog.New(slog.NewTextHandler(&logs, nil)))
				return o.PeerAdvertise
			}
			start(c.first)
			for range 2 { // the second start must give the same result
				if got := start(c.now); got != c.want {
					t.Errorf("advertises %s, want %s", got, c.want)
				}
			}
			if warned := strings.Contains(logs.String(), "--peer-advertise"); warned != c.warns {
				t.Errorf("warned: %v, want %v", warned, c.warns)
			}
		})
	}
}

// silentMember is a member that connects to each joining node, sends nothing, and
// then rejects the node.
type silentMember struct {
	doozerpb.UnimplementedOperatorServer
	t *testing.T
}

func (silentMember) Who(context.Context, *doozerpb.WhoRequest) (*doozerpb.WhoResponse, error) {
	return &doozerpb.WhoResponse{Header: &doozerpb.Header{Leader: 1}}, nil
}

func (m silentMember) Join(ctx context.Context, r *doozerpb.JoinRequest) (*doozerpb.JoinResponse, error) {
	connectSilently(m.t, r.GetAddr())
	if _, err := (network{}).whoAt(ctx, r.GetAddr(), insecure.NewCredentials()); err != nil { // now the node has also accepted the silent connection
		return nil, err
	}
	return nil, status.Error(codes.InvalidArgument, "rejected by the test")
}

func connectSilently(t *testing.T, addr string) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Error(err)
		return
	}
	t.Cleanup(func() { _ = conn.Close() })
}

// TestSilentCallers checks that a connection without a handshake delays neither the
// start nor the end of a node.
func TestSilentCallers(t *testing.T) {
	c := overTCP(t)
	c.start("a", "b", "c")
	member := grpc.NewServer()
	doozerpb.RegisterOperatorServer(member, silentMember{t: t})
	lis := loopback.Listen(t)
	go func() { _ = member.Serve(lis) }() // until Stop
	defer member.Stop()
	for what, f := range map[string]func(){
		"join": func() {
			if _, err := Start(c.joining("d", "d", lis.Addr().String())); err == nil || !strings.Contains(err.Error(), "rejected by the test") {
				t.Errorf("join: %v", err)
			}
		},
		"wait for a hello": func() {
			lis := loopback.Listen(t)
			connectSilently(t, lis.Addr().String())
			awaitHello(lis, 100*time.Millisecond)
		},
		"stop": func() {
			connectSilently(t, c.nodes["a"].Addr())
			c.set("a", "/x", "1") // now a has also accepted the silent connection
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			c.nodes["a"].Stop(ctx)
		},
	} {
		done := make(chan struct{})
		go func() { f(); close(done) }()
		select {
		case <-done:
		case <-time.After(patience / 2): // gRPC and the test cluster allow handshakes of two minutes
			t.Errorf("%s: the silent connection delays the node", what)
		}
	}
}
