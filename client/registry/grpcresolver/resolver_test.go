package grpcresolver

import (
	"context"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
)

// serve starts a server whose health service knows only the given name.
func serve(t *testing.T, name string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv, h := grpc.NewServer(), health.NewServer()
	h.SetServingStatus(name, healthpb.HealthCheckResponse_SERVING)
	healthpb.RegisterHealthServer(srv, h)
	go srv.Serve(l)
	t.Cleanup(srv.Stop)
	return l.Addr().String()
}

// A connection uses the current instances, even if they join later or change.
func TestDial(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	st := fakestore.New()
	s, err := session.Open(ctx, st.Client())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	conn, err := grpc.NewClient("doozer:///web", grpc.WithResolvers(New(st.Client())),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	check := func(name string) error {
		_, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: name}, grpc.WaitForReady(true))
		return err
	}
	var last *registry.Member
	for _, name := range []string{"first", "second"} {
		m, err := registry.Join(ctx, s, "web", registry.Instance{Addr: serve(t, name)})
		if err != nil {
			t.Fatal(err)
		}
		if last != nil {
			if err := last.Leave(ctx); err != nil {
				t.Fatal(err)
			}
		}
		last = m
		for {
			err := check(name)
			if err == nil {
				break
			}
			if status.Code(err) != codes.NotFound { // from the instance that has left
				t.Fatal(err)
			}
		}
	}
}

// Callers get an error that describes the problem.
func TestErrors(t *testing.T) {
	for target, want := range map[string]string{
		"doozer:///web": "the service web has no instances",
		"doozer:///a/b": "slash",
		"doozer://web":  "three slashes",
	} {
		conn, err := grpc.NewClient(target, grpc.WithResolvers(New(fakestore.New().Client())),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err == nil {
			_, err = healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
			conn.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", target, err)
		}
	}
}

// stateRecorder is a resolver.ClientConn that passes on its states.
type stateRecorder struct {
	resolver.ClientConn
	c chan resolver.State
}

func (s stateRecorder) UpdateState(state resolver.State) error { s.c <- state; return nil }
func (s stateRecorder) ReportError(error)                      { s.c <- resolver.State{} }

// deniableStore rejects reads and watches while denied is set.
type deniableStore struct {
	*fakestore.Client
	denied atomic.Bool
}

func (d *deniableStore) Rev(ctx context.Context, opts ...client.ReadOption) (int64, error) {
	if d.denied.Load() {
		return 0, client.ErrDenied
	}
	return d.Client.Rev(ctx, opts...)
}

// The resolver reports a denial, at its start or later, and continues when the right has returned.
func TestDenial(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := &deniableStore{Client: st.Client()}
		c.denied.Store(true)
		conn := stateRecorder{c: make(chan resolver.State, 100)}
		r, err := New(c).Build(resolver.Target{URL: url.URL{Path: "/web"}}, conn, resolver.BuildOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		for _, addr := range []string{"a:1", "b:1"} {
			if got := <-conn.c; got.Addresses != nil {
				t.Fatalf("during the denial: %+v", got)
			}
			backup := st.Set("/service/web/by-hand", `{"v":1,"addr":"`+addr+`"}`)
			c.denied.Store(false)
			if got := <-conn.c; len(got.Addresses) != 1 || got.Addresses[0].Addr != addr {
				t.Fatalf("after the denial: %+v", got)
			}
			c.denied.Store(true)
			st.Restore(backup) // so that the resolver reads again
		}
	})
}

// Balancers that don't know endpoints get the same instances as addresses.
func TestAddresses(t *testing.T) {
	st := fakestore.New()
	s, err := session.Open(t.Context(), st.Client())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := registry.Join(t.Context(), s, "web", registry.Instance{Addr: "a:1"}); err != nil {
		t.Fatal(err)
	}
	conn := stateRecorder{c: make(chan resolver.State, 1)}
	r, err := New(st.Client()).Build(resolver.Target{URL: url.URL{Path: "/web"}}, conn, resolver.BuildOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got := <-conn.c; len(got.Addresses) != 1 || got.Addresses[0].Addr != "a:1" || len(got.Endpoints) != 1 {
		t.Errorf("%+v", got)
	}
}
