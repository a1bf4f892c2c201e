package admission

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/reflection"

	"github.com/doozer-store/doozer/consensus/checkpoint"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/audit"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
)

// newTestController returns a Controller of a cluster with keys, a function that connects as the
// founder who, or with an unknown key if who is "", and the number of rejections by
// reason.
func newTestController(
	t *testing.T,
	limits quota.Limits,
	creds credentials.TransportCredentials,
) (ac *Controller, connect func(who string) (net.Conn, error), refused map[string]int) {
	db, err := checkpoint.Open(filepath.Join(t.TempDir(), "state.db"), checkpoint.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	m, err := state.New(state.Config{DB: state.DiskDB{DB: db}})
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	refused = map[string]int{}
	count := func(why string) { mu.Lock(); defer mu.Unlock(); refused[why]++ }
	recorder := audit.New(count, nil, slog.New(slog.DiscardHandler), time.Now)
	limits = limits.OrDefault()
	var proven atomic.Pointer[access.ProvenCredentials]
	ac = New(Config{
		Machine: m, Limits: &limits, Audit: recorder, Serving: t.Context(),
		Identify: func(credentials.AuthInfo) access.ProvenCredentials { return *proven.Load() },
		Shares:   quota.NewShares(&limits, func() int64 { return 0 }, recorder),
	})
	port := ac.Credentials(creds)
	return ac, func(who string) (net.Conn, error) {
		proven.Store(&access.ProvenCredentials{Founder: who, Key: "k"})
		c, other := net.Pipe()
		t.Cleanup(func() { _ = other.Close() })
		conn, _, err := port.ServerHandshake(c)
		return conn, err
	}, refused
}

// TestConnLimits: the port accepts Limits.Conns connections, and one identity can
// use half of them.
func TestConnLimits(t *testing.T) {
	ac, connect, refused := newTestController(t, quota.Limits{Conns: 4}, insecure.NewCredentials())
	var first net.Conn
	for i, c := range []struct {
		who string
		ok  bool
	}{{"x", true}, {"x", true}, {"x", false}, {"", true}, {"", true}, {"y", false}} {
		conn, err := connect(c.who)
		if (err == nil) != c.ok {
			t.Errorf("connection %d, of %q: %v", i, c.who, err)
		}
		if i == 0 {
			first = conn
		}
	}
	_ = first.Close()
	_ = first.Close() // the second Close must not free another slot
	if _, err := connect("x"); err != nil {
		t.Errorf("after closing another connection: %v", err)
	}
	if n := ac.conns.Load(); n != 4 {
		t.Errorf("%d connections counted", n)
	}
	if refused[audit.Share] != 1 || refused[audit.Conns] != 1 {
		t.Errorf("rejections by reason: %v", refused)
	}
}

// slowCredentials has credentials whose handshakes block until end is closed or receives a
// value.
type slowCredentials struct {
	credentials.TransportCredentials
	begun, end chan struct{}
}

func (s slowCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	s.begun <- struct{}{}
	<-s.end
	return s.TransportCredentials.ServerHandshake(raw)
}

// TestHandshakeLimit: a connection above Limits.Handshakes waits, but not longer
// than HandshakeTimeout.
func TestHandshakeLimit(t *testing.T) { synctest.Test(t, testHandshakeLimit) }

func testHandshakeLimit(t *testing.T) {
	creds := slowCredentials{insecure.NewCredentials(), make(chan struct{}, 2), make(chan struct{})}
	ac, connect, _ := newTestController(t, quota.Limits{Handshakes: 1, HandshakeTimeout: 20 * time.Millisecond}, creds)
	done := make(chan error, 1)
	go func() { _, err := connect("x"); done <- err }()
	<-creds.begun
	if _, err := connect("x"); err == nil {
		t.Error("two concurrent handshakes")
	}
	close(creds.end)
	if err := <-done; err != nil {
		t.Error(err)
	}
	if _, err := connect("x"); err != nil {
		t.Errorf("after the other handshake: %v", err)
	}
	if n := ac.conns.Load(); n != 2 {
		t.Errorf("%d connections counted", n)
	}
}

// TestEntriesAreMethods: each row in entries is a method of a service. A test of
// package server checks that each method has a row.
func TestEntriesAreMethods(t *testing.T) {
	s := grpc.NewServer()
	doozerpb.RegisterDoozerServer(s, doozerpb.UnimplementedDoozerServer{})
	doozerpb.RegisterOperatorServer(s, doozerpb.UnimplementedOperatorServer{})
	healthpb.RegisterHealthServer(s, healthpb.UnimplementedHealthServer{})
	reflection.Register(s)
	served := map[string]bool{}
	for service, info := range s.GetServiceInfo() {
		for _, m := range info.Methods {
			served["/"+service+"/"+m.Name] = true
		}
	}
	for name := range allowedCallers {
		if !served[name] {
			t.Errorf("%s has a row in entries but is not a method of the server", name)
		}
	}
}

func TestToken(t *testing.T) {
	for header, want := range map[string]string{
		"": "", "Bearer": "", "Bearer x": "x", "bearer  x ": "x", "Digest x": "",
		"Basic YTpiOmM=": "b:c", "basic OmI=": "b", "Basic Yg==": "", "Basic !": "",
	} {
		if got := Token(header); got != want {
			t.Errorf("Token(%q) = %q, want %q", header, got, want)
		}
	}
}

// TestShed: a node sheds a caller only if the node is behind, the caller's identity
// opens many streams, and the caller can wait.
func TestShed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ac, _, _ := newTestController(t, quota.Limits{}, nil)
		who := "x"
		behind := false
		ac.cfg.Identify = func(credentials.AuthInfo) access.ProvenCredentials { return access.ProvenCredentials{Founder: who} }
		ac.isBehind = func() bool { return behind }
		older := peer.NewContext(t.Context(), &peer.Peer{})
		waiting := metadata.NewIncomingContext(older, metadata.Pairs(doozerpb.CanWaitHeader, "1"))
		admits := func(what string, ctx context.Context, want int) {
			t.Helper()
			admitted := 0
			for range 2 * shedRate {
				if e := ac.Shed(ctx); e == nil {
					admitted++
				} else if e.Code != doozerpb.Code_OVERLOADED || e.RetryMs != 500 {
					t.Fatalf("%s: %v", what, e)
				}
			}
			if admitted != want {
				t.Errorf("%s: %d streams admitted, want %d", what, admitted, want)
			}
		}
		time.Sleep(time.Second)
		admits("a node that keeps up", waiting, 2*shedRate)
		behind = true
		admits("a node that is behind", waiting, 0)
		admits("a client that can't wait", older, 2*shedRate)
		time.Sleep(time.Second / 2)
		admits("half a second later", waiting, shedRate/2)
		who = "y"
		admits("another identity", waiting, shedRate)
	})
}

func TestProcessorsBehind(t *testing.T) {
	if processorsBehind() {
		t.Error("an idle process is behind")
	}
	var stop atomic.Bool
	var wg sync.WaitGroup
	for range 4 * shedRunnable * runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for !stop.Load() {
				runtime.Gosched()
			}
		})
	}
	if !processorsBehind() {
		t.Error("a process with thousands of runnable goroutines is not behind")
	}
	stop.Store(true)
	wg.Wait()
}
