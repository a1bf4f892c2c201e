package server

import (
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
)

// TestUnknownCallers checks what callers without rights can send: nothing that is
// kept without a key, a short message with an unknown key, and any number of health
// checks. A token makes a connection known.
func TestUnknownCallers(t *testing.T) {
	const maxUnknownBytes = 64 << 10 // as in package gate
	shown := access.Shown{}
	n, ctx := startOn(t, quota.Limits{}, bufconn.Listen(1<<20), func(c *Config) {
		c.Credentials.Identify = func(credentials.AuthInfo) access.Shown { return shown }
	}), testContext(t)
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
	shown = access.Shown{Key: "sha256:unknown"}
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
	n, ctx := startKeyed(t, quota.Limits{RequestBytes: 500 << 10}, map[string]string{"web": "write /**"}), testContext(t)
	web, d := n.clientAs("web"), openDoAs(t, n, "web")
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
