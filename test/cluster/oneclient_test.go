package cluster_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

const (
	// oneClientMemory is the resident memory that a node may use at any moment while one
	// client exceeds a limit.
	oneClientMemory = 700 << 20
	// oneClientHistory is the length of the history in revs.
	oneClientHistory = 2000
	// largeFile is one of eight files with 1 MiB.
	largeFile = "/app/large/0"
)

// token is a secret that is sent with each call.
type token string

func (s token) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(s)}, nil
}

func (token) RequireTransportSecurity() bool { return true }

// heavyClient uses as much of a node as its access rule permits.
type heavyClient struct {
	t     *testing.T
	n     *testbed.Node
	name  token
	admin *client.Client
}

func (c heavyClient) dial() doozerpb.DoozerClient { return doozerpb.NewDoozerClient(c.connect()) }

// connect returns a gRPC connection that presents only the token.
func (c heavyClient) connect() *grpc.ClientConn {
	c.t.Helper()
	tls := credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})
	conn, err := grpc.NewClient(c.n.Addr(), grpc.WithTransportCredentials(tls), grpc.WithPerRPCCredentials(c.name),
		grpc.WithStaticStreamWindowSize(64<<10)) // so the node keeps most of an unread response
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

// send opens a connection to the web port and sends a request, or a part of one. The
// connection stays open until the test ends.
func (c heavyClient) send(request string) net.Conn {
	c.t.Helper()
	conn, err := net.DialTimeout("tcp", c.n.WebAddr(), testbed.RecoverLimit)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	request = strings.ReplaceAll(request, "\n", "\r\n")
	if _, err := fmt.Fprintf(conn, request, "Host: localhost\r\nAuthorization: Bearer "+string(c.name)); err != nil {
		c.t.Fatal(err)
	}
	return conn
}

// TestOneClient: a client that reaches a limit does not prevent other clients from
// reading and writing, nor probes. server/quota/DESIGN.md has the same rows.
func TestOneClient(t *testing.T) {
	need.Tier(t, need.All)
	c := start(t, testbed.Options{Nodes: 1, Keys: true, History: oneClientHistory})
	n := c.Nodes()[0]
	admin := c.Client()
	allow := func(name token, rule string) {
		hash := sha256.Sum256([]byte(name))
		mustSet(t, admin, "/ctl/access/"+string(name), "token sha256:"+base64.RawURLEncoding.EncodeToString(hash[:])+"\n"+rule)
	}
	allow("other", "write /other/**")
	allow("slow", "limit 1/s")
	mustSet(t, admin, "/other/a", "v") // a full store only accepts rewrites
	for i := range 8 {
		mustSet(t, admin, fmt.Sprint("/app/large/", i), strings.Repeat("x", 1<<20))
	}
	testbed.Eventually(t, testbed.RecoverLimit, "the store has a limit", func() (bool, string) {
		metrics := n.Metrics()
		return metrics != "" && !strings.Contains(metrics, `doozer_directory_limit_bytes{dir="/"} +Inf`), "it is infinite"
	})
	get := &doozerpb.GetRequest{Path: largeFile}
	// Watches share equal messages. So these begin at more different versions than a share holds.
	var versions [100]int64
	for i := range versions {
		versions[i] = mustSet(t, admin, "/app/versions", strings.Repeat("x", 1<<20))
	}
	watch := func(i int) *doozerpb.WatchRequest {
		return &doozerpb.WatchRequest{Glob: "/app/versions", From: versions[i%len(versions)]}
	}
	for i, row := range []struct {
		name string
		use  func(heavyClient, *testing.T)
	}{
		{"unread Get", leaveUnread(doozerpb.Doozer_Get_FullMethodName, get)},
		{"unread List", leaveUnread(doozerpb.Doozer_List_FullMethodName, &doozerpb.ListRequest{Glob: largeFile, Values: true})},
		{"unread Log", leaveUnread(doozerpb.Doozer_Log_FullMethodName, &doozerpb.LogRequest{Glob: largeFile})},
		{"unread Do", leaveUnread(doozerpb.Doozer_Do_FullMethodName,
			&doozerpb.DoRequest{Requests: []*doozerpb.Request{{Op: &doozerpb.Request_Get{Get: get}}}})},
		{"unread Watch", leaveEachUnread(doozerpb.Doozer_Watch_FullMethodName, func(i int) any { return watch(i) })},
		{"unread Watches", leaveEachUnread(doozerpb.Doozer_Watches_FullMethodName, func(i int) any {
			return &doozerpb.WatchesRequest{Open: []*doozerpb.WatchesRequest_Open{{Id: 1, Watch: watch(i)}}}
		})},
		{"unread watches over HTTP", leaveUnreadOverHTTP(watch)},
		{"unread snapshots", heavyClient.watchSnapshots},
		{"unread errors", heavyClient.ignoreErrors},
		{"watches", heavyClient.watchAll},
		{"different globs", heavyClient.watchGlobs},
		{"future revs", heavyClient.awaitRevs},
		{"pending writes", heavyClient.flood},
		{"requests per second", heavyClient.exceedRate},
		{"backups", heavyClient.holdBackups},
		{"full store", fillDir("/")},
		{"full directory", fillDir("/app")},
		{"history", heavyClient.rewrite},
		{"unfinished messages", heavyClient.sendAtOnce},
		{"stranger", heavyClient.sendAsStranger},
		{"watches over HTTP", heavyClient.watchOverHTTP},
		{"idle web connections", heavyClient.keepIdle},
		{"HTTP requests", heavyClient.holdRequests},
		{"unfinished HTTP writes", heavyClient.sendHalf},
	} {
		t.Run(row.name, func(t *testing.T) {
			name := token(fmt.Sprint("heavy", i)) // the previous row may still use its share
			allow(name, "read /**\nwrite /app/**")
			row.use(heavyClient{t, n, name, admin}, t)
			expectService(t, n)
		})
	}
}

// expectService checks that other clients can read and write, that probes succeed, and
// that the node uses little memory.
func expectService(t *testing.T, n *testbed.Node) {
	t.Helper()
	other := heavyClient{t: t, n: n, name: "other"}.dial()
	ctx := within(t, testbed.RecoverLimit)
	if _, err := other.Set(ctx, &doozerpb.SetRequest{Path: "/other/a", Value: []byte("v")}); err != nil {
		t.Errorf("another client can't write: %v", err)
	}
	if _, err := other.Get(ctx, &doozerpb.GetRequest{Path: "/other/a"}); err != nil {
		t.Errorf("another client can't read: %v", err)
	}
	for method, want := range map[string]int{http.MethodPut: 200, http.MethodGet: 200} {
		r, err := http.NewRequestWithContext(ctx, method, "http://"+n.WebAddr()+"/v1/files/other/a", strings.NewReader(""))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer other")
		r.Close = true // the node may close an idle connection while the next request is sent
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Errorf("another client's %s: %v", method, err)
			continue
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("another client's %s: %s", method, resp.Status)
		}
	}
	for _, path := range []string{"/livez", "/readyz", "/metrics"} {
		// Probes have time limits of a second or two, which a busy machine can exceed.
		testbed.Eventually(t, testbed.RecoverLimit, path+" succeeds", func() (bool, string) {
			code, body := n.Web(path)
			return code == http.StatusOK, fmt.Sprintf("%d, %.200s", code, body)
		})
	}
	if used := n.PeakRSS(); used > oneClientMemory {
		t.Errorf("the node has used %d MB of memory", used>>20)
	} else {
		t.Logf("the node has used at most %d MB of memory", used>>20)
	}
}
