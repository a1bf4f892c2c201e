package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/audit"
	"github.com/doozer-store/doozer/server/quota"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/test/bufconn"
)

// TestAudit: each rejection is counted and audited exactly once, whichever way the
// request came. Allowed calls are not audited as rejections.
func TestAudit(t *testing.T) {
	var mu sync.Mutex
	var notices []audit.Notice
	metrics := NewMetrics()
	n := startOn(t, quota.Limits{}, bufconn.Listen(1<<20), func(c *Config) {
		c.Metrics = metrics
		c.Credentials.Identify = func(credentials.AuthInfo) access.ProvenCredentials { return access.ProvenCredentials{} }
		c.Audit = func(n audit.Notice) {
			mu.Lock()
			defer mu.Unlock()
			notices = append(notices, n)
		}
	})
	ctx := testContext(t)
	n.rule(t, "web", "write /app/**")
	web := n.clientAs("web")
	if _, err := web.Set(ctx, &doozerpb.SetRequest{Path: "/app/a"}); err != nil {
		t.Fatal(err)
	}
	_, err := web.Get(ctx, &doozerpb.GetRequest{Path: "/b"})
	wantCode(t, err, doozerpb.Code_DENIED)
	_, err = n.client.Get(ctx, &doozerpb.GetRequest{Path: "/b"})
	wantCode(t, err, doozerpb.Code_DENIED)

	do, err := web.Do(ctx)
	if err != nil {
		t.Fatal(err)
	}
	set := &doozerpb.Request{Tag: 1, Op: &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: "/c"}}}
	err = errors.Join(do.Send(&doozerpb.DoRequest{Requests: []*doozerpb.Request{set}}), do.CloseSend())
	for err == nil {
		_, err = do.Recv()
	}
	watch, err := web.Watch(ctx, &doozerpb.WatchRequest{Glob: "/**"})
	if err != nil {
		t.Fatal(err)
	}
	_, err = watch.Recv()
	wantCode(t, err, doozerpb.Code_DENIED)
	watches, err := web.Watches(ctx)
	if err != nil {
		t.Fatal(err)
	}
	open := &doozerpb.WatchesRequest_Open{Id: 1, Watch: &doozerpb.WatchRequest{Glob: "/d/*"}}
	err = errors.Join(watches.Send(&doozerpb.WatchesRequest{Open: []*doozerpb.WatchesRequest_Open{open}}), watches.CloseSend())
	for err == nil {
		_, err = watches.Recv()
	}

	mu.Lock()
	defer mu.Unlock()
	var got []string
	uses := 0
	for _, n := range notices {
		if n.Event == "use" {
			uses++
		}
		if n.Time.IsZero() || n.Address == "" {
			t.Errorf("a notice without time or address: %+v", n)
		}
		if n.Event == "refuse" {
			got = append(got, strings.TrimSpace(fmt.Sprintf("%s %s %s %s", n.Why, n.Identity, n.Call, n.Path)))
		}
	}
	want := []string{"denied web get /b", "unknown  get", "denied web set /c", "denied web watch /**", "denied web watch /d/*"}
	if !slices.Equal(got, want) {
		t.Errorf("rejected\n%q, want\n%q", got, want)
	}
	if got := metric(t, metrics.Registry(), "doozer_refused_total", audit.Denied); got != 4 {
		t.Errorf("%v counted as denied", got)
	}
	if len(notices) == len(got) || notices[0].Event != "connect" {
		t.Errorf("no connection in %+v", notices)
	}
	if uses != 1 {
		t.Errorf("%d notices of the use of one identity: %+v", uses, notices)
	}
}
