package etcd_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/doozertest"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
)

// The tests here cover what differs from etcd. Those of test/etcd compare the port with etcd.

// caller calls the port of one node.
type caller struct {
	*testing.T
	pb.KVClient
	pb.WatchClient
	pb.LeaseClient
	pb.AuthClient
	pb.ClusterClient
	pb.MaintenanceClient
	conn *grpc.ClientConn
	ctx  context.Context
	http *http.Client
	url  string
}

// dial returns a caller at n. Without config, it uses no TLS.
func dial(t *testing.T, c *doozertest.Cluster, n *doozertest.Node, config *tls.Config) *caller {
	t.Helper()
	creds := insecure.NewCredentials()
	scheme := "http://"
	web := c.HTTPClient()
	if config != nil {
		creds = credentials.NewTLS(config)
		scheme = "https://"
		web.Transport.(*http.Transport).TLSClientConfig = config.Clone()
	}
	conn, err := grpc.NewClient("passthrough:///"+n.EtcdAddr(), grpc.WithTransportCredentials(creds), grpc.WithContextDialer(c.Dial),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &caller{
		t, pb.NewKVClient(conn), pb.NewWatchClient(conn), pb.NewLeaseClient(conn), pb.NewAuthClient(conn), pb.NewClusterClient(conn),
		pb.NewMaintenanceClient(conn), conn, t.Context(), web, scheme + n.EtcdAddr(),
	}
}

// run calls f with a cluster and a caller at its first node.
func run(t *testing.T, o doozertest.Options, f func(t *testing.T, c *doozertest.Cluster, e *caller)) {
	t.Parallel()
	o.Etcd = true
	doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) { f(t, c, dial(t, c, c.Nodes()[0], nil)) })
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func errOf[T any](_ T, err error) error { return err }

// wants checks that err has the code of want, and that its text begins with that of want.
func (e *caller) wants(what string, err, want error) {
	e.Helper()
	got, s := status.Convert(err), status.Convert(want)
	if got.Code() != s.Code() || !strings.HasPrefix(got.Message(), s.Message()) {
		e.Errorf("%s: %v, want %v", what, err, want)
	}
}

func (e *caller) put(key, value string, lease int64) error {
	return errOf(e.Put(e.ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease}))
}

func (e *caller) mustPut(key, value string, lease int64) {
	e.Helper()
	if err := e.put(key, value, lease); err != nil {
		e.Fatal(err)
	}
}

// get returns a key, or nil.
func (e *caller) get(key string) *mvccpb.KeyValue {
	kvs := must(e.Range(e.ctx, &pb.RangeRequest{Key: []byte(key)})).Kvs
	return append(kvs, nil)[0]
}

func (e *caller) grant(ttl int64) int64 {
	return must(e.LeaseGrant(e.ctx, &pb.LeaseGrantRequest{TTL: ttl})).ID
}

func (e *caller) revoke(id int64) error {
	return errOf(e.LeaseRevoke(e.ctx, &pb.LeaseRevokeRequest{ID: id}))
}

// below returns the request for the keys in a directory.
func below(dir string) *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(dir + "/"), RangeEnd: []byte(dir + "0")}
}

func (e *caller) deleteBelow(dir string) error {
	return errOf(e.DeleteRange(e.ctx, &pb.DeleteRangeRequest{Key: below(dir).Key, RangeEnd: below(dir).RangeEnd}))
}

// watch starts a watch of a directory, and returns its first response.
func (e *caller) watch(dir string) (pb.Watch_WatchClient, *pb.WatchResponse) {
	w := must(e.Watch(e.ctx))
	create := &pb.WatchCreateRequest{Key: below(dir).Key, RangeEnd: below(dir).RangeEnd}
	if err := w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		e.Fatal(err)
	}
	return w, must(w.Recv())
}

// post sends a request to the gateway. In body, <text> stands for text in base64.
func (e *caller) post(path, body string, header ...string) *http.Response {
	req := must(http.NewRequestWithContext(e.ctx, "POST", e.url+path, reader(body)))
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res := must(e.http.Do(req))
	e.Cleanup(func() { res.Body.Close() })
	return res
}

func reader(body string) io.Reader { return strings.NewReader(encode(body)) }

func encode(text string) string {
	return regexp.MustCompile(`<.*?>`).ReplaceAllStringFunc(text, func(s string) string {
		return `"` + base64.StdEncoding.EncodeToString([]byte(s[1:len(s)-1])) + `"`
	})
}

// json checks the status of a request to the gateway, and that its response contains want.
func (e *caller) json(path, body string, code int, want string, header ...string) map[string]json.RawMessage {
	e.Helper()
	res := e.post(path, body, header...)
	text := must(io.ReadAll(res.Body))
	if res.StatusCode != code || !strings.Contains(string(text), encode(want)) {
		e.Errorf("%s %.100s: %d %s, want %d with %s", path, body, res.StatusCode, text, code, encode(want))
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(text, &fields)
	return fields
}

// lines starts a stream at the gateway. Each call of the result checks that the next line
// contains want.
func (e *caller) lines(path, body string) func(want string) {
	in := bufio.NewReader(e.post(path, body).Body)
	return func(want string) {
		e.Helper()
		if line, err := in.ReadString('\n'); err != nil || !strings.Contains(line, encode(want)) {
			e.Fatalf("%s: %s, %v, want %s", path, line, err, encode(want))
		}
	}
}

func numbered(dir string, i int) string { return fmt.Sprintf("%s/%04d", dir, i) }
