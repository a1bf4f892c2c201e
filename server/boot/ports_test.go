package boot

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/datadir"
)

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
	conn, err := grpc.NewClient("passthrough:///"+r.GetAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if _, err := doozerpb.NewOperatorClient(conn).Who(ctx, &doozerpb.WhoRequest{}); err != nil { // now the node has also accepted the silent connection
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

// A program that embeds a node can start it again on the same ports.
func TestPortsAreReleased(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		peer := c.addr()
		c.spec = "a=" + peer
		cfg := c.config("a")
		cfg.Web = c.addr()
		cfg.Etcd = c.addr()
		wantClosed := func(when string) {
			t.Helper()
			for _, addr := range []string{cfg.Listen, peer, cfg.Web, cfg.Etcd} {
				if conn, err := c.net.Dial(t.Context(), addr); err == nil {
					conn.Close()
					t.Errorf("%s is open after %s", addr, when)
				}
			}
		}
		c.startWith("a", cfg)
		c.ready()
		c.stop("a")
		wantClosed("a stop")

		c.damage("a", datadir.StateFile, rewrite(func(b []byte) []byte { return make([]byte, len(b)) }))
		_ = c.refusal(cfg)
		wantClosed("a start that failed")
	})
}
