package server

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
)

// TestUnknownCallers checks what callers without rights can send: nothing that is
// kept without a key, a short message with an unknown key, and any number of health
// checks. A token makes a connection known.
func TestUnknownCallers(t *testing.T) {
	const maxUnknownBytes = 64 << 10 // as in package admission
	shown := access.ProvenCredentials{}
	n := startOn(t, quota.Limits{}, bufconn.Listen(1<<20), func(c *Config) {
		c.Credentials.Identify = func(credentials.AuthInfo) access.ProvenCredentials { return shown }
	})
	ctx := testContext(t)
	n.rule(t, "web", "write /app/**")
	large := &doozerpb.SetRequest{Path: "/app/a", Value: fill(2 * maxUnknownBytes)}
	if _, err := n.clientAs("web").Set(ctx, large); err != nil {
		t.Errorf("with a token: %v", err)
	}
	_, err := n.client.Set(ctx, &doozerpb.SetRequest{Path: "/app/a"})
	wantCode(t, err, doozerpb.Code_DENIED)
	probe := healthpb.NewHealthClient(n.dial())
	for range 2 * maxUnknownBytes / 1000 {
		if _, err := probe.Check(ctx, &healthpb.HealthCheckRequest{Service: string(fill(1000))}); status.Code(err) != codes.NotFound {
			t.Fatalf("a health check: %v", err)
		}
	}
	shown = access.ProvenCredentials{Key: "sha256:unknown"}
	unknown := doozerpb.NewDoozerClient(n.dial())
	_, err = unknown.Set(ctx, &doozerpb.SetRequest{Path: "/app/a"})
	wantCode(t, err, doozerpb.Code_DENIED)
	if _, err := unknown.Set(ctx, large); status.Code(err) != codes.Unavailable {
		t.Errorf("a large message with an unknown key: %v", err)
	}
}

// TestUnfinishedRequests: complete messages don't add up, however they are sent. A
// connection whose unfinished ones exceed the limit is closed, which frees the share.
func TestUnfinishedRequests(t *testing.T) {
	n := startKeyed(t, quota.Limits{RequestBytes: 900 << 10}, map[string]string{"web": "write /**"}) // a request counts until just after its response
	ctx := testContext(t)
	web := n.clientAs("web")
	d := openDoAs(t, n, "web")
	write := func() {
		t.Helper()
		for range 10 {
			if _, err := web.Set(ctx, &doozerpb.SetRequest{Path: "/a", Value: fill(300 << 10)}); err != nil {
				t.Fatal(err)
			}
			if e := d.do(setReq(1, "/a", string(fill(300<<10))))[0].GetError(); e != nil {
				t.Fatal(e)
			}
		}
	}
	write()
	if _, err := n.clientAs("web").Set(ctx, &doozerpb.SetRequest{Path: "/a", Value: fill(1 << 20)}); status.Code(err) != codes.Unavailable {
		t.Errorf("a message beyond the limit: %v", err)
	}
	write()
}

// TestGzip checks that compressed requests work, and that the limits apply to their
// size after decompression.
func TestGzip(t *testing.T) {
	lis := bufconn.Listen(1 << 20)
	n := startOn(t, quota.Limits{MaxMessage: 1 << 20}, lis, func(c *Config) {
		c.Credentials.Identify = func(credentials.AuthInfo) access.ProvenCredentials { return access.ProvenCredentials{} }
	})
	ctx := testContext(t)
	n.rule(t, "web", "write /**")
	dial := func() *grpc.ClientConn {
		//lint:ignore SA1019 its replacement would also register gzip for the server
		conn, err := grpc.NewClient("passthrough:///node", grpc.WithCompressor(grpc.NewGZIPCompressor()),
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	web := doozerpb.NewDoozerClient(dial())
	known := metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer web")
	value := make([]byte, 500<<10)
	if _, err := web.Set(known, &doozerpb.SetRequest{Path: "/a", Value: value}); err != nil {
		t.Fatal(err)
	}
	if got, err := web.Get(known, &doozerpb.GetRequest{Path: "/a"}); err != nil || !bytes.Equal(got.File.Value, value) {
		t.Errorf("get: %v", err)
	}
	if _, err := web.Set(known, &doozerpb.SetRequest{Path: "/a", Value: make([]byte, 1<<20)}); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a message beyond the limit: %v", err)
	}
	probe := healthpb.NewHealthClient(dial())
	if _, err := probe.Check(ctx, &healthpb.HealthCheckRequest{}); err != nil {
		t.Errorf("a health check: %v", err)
	}
	if _, err := probe.Check(ctx, &healthpb.HealthCheckRequest{Service: strings.Repeat("x", 100<<10)}); status.Code(err) != codes.Unavailable {
		t.Errorf("a large message without a key: %v", err)
	}
}
