package etcd_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/doozertest"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/boot"
)

// tlsOf returns the TLS configuration of a key file, with or without its certificate.
func tlsOf(t *testing.T, file string, certificate bool) *tls.Config {
	dir := filepath.Join(t.TempDir(), "pem")
	if err := must(keys.Open(file, slog.New(slog.DiscardHandler))).File().WritePEM(dir); err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(filepath.Join(dir, "ca.crt"))))
	if certificate {
		config.Certificates = append(config.Certificates, must(tls.LoadX509KeyPair(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"))))
	}
	return config
}

func TestAccess(t *testing.T) {
	audit := filepath.Join(t.TempDir(), "audit")
	o := doozertest.Options{Keys: true, Configure: func(c *boot.Config) { c.Audit = audit }}
	run(t, o, func(t *testing.T, c *doozertest.Cluster, plain *caller) {
		db := c.Client()
		node := c.Nodes()[0]
		login := func(name, rights string) *caller {
			must(db.Set(t.Context(), access.Dir+"/"+name, []byte("token "+access.HashToken("secret of "+name)+"\n"+rights)))
			e := dial(t, c, node, tlsOf(t, c.KeyFile(), false))
			token := must(e.Authenticate(e.ctx, &pb.AuthenticateRequest{Name: name, Password: "secret of " + name})).Token
			e.ctx = metadata.AppendToOutgoingContext(e.ctx, "token", token)
			return e
		}
		admin := dial(t, c, node, tlsOf(t, c.KeyFile(), true))
		stranger := dial(t, c, node, tlsOf(t, c.KeyFile(), false))
		ann := login("ann", "write /etcd/ann/**\nread /etcd/both/**\nexcept /etcd/both/hidden/**\n")
		bob := login("bob", "write /etcd/bob/**\n")
		reader := login("reader", "read /etcd/ann/**\n")
		lease := ann.grant(60)
		ann.mustPut("/ann/a", "1", lease)
		admin.mustPut("/both/open/a", "1", 0)
		if f := must(db.Get(t.Context(), "/etcd/ann/a=")); f.Author != "ann" {
			t.Errorf("the author of a put is %q, want ann", f.Author)
		}

		forged := dial(t, c, node, tlsOf(t, c.KeyFile(), false))
		forged.ctx = metadata.AppendToOutgoingContext(forged.ctx, "token", "guess")
		logInAsAnn := func(password string) error {
			return errOf(stranger.Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "ann", Password: password}))
		}
		unchosen := &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: below("/ann")}}}}
		denied := rpctypes.ErrGRPCPermissionDenied
		for _, test := range []struct {
			what      string
			err, want error
		}{
			{"no credentials", stranger.put("/ann/a", "", 0), rpctypes.ErrGRPCUserEmpty},
			{"no credentials and no TLS", errOf(plain.Range(plain.ctx, below("/ann"))), rpctypes.ErrGRPCUserEmpty},
			{"a wrong token", forged.put("/ann/a", "", 0), rpctypes.ErrGRPCInvalidAuthToken},
			{"a wrong password", logInAsAnn("guess"), rpctypes.ErrGRPCAuthFailed},
			{"another's password", logInAsAnn("secret of bob"), rpctypes.ErrGRPCAuthFailed},
			{"own range", errOf(ann.Range(ann.ctx, below("/ann"))), nil},
			{"a range beside the exception", errOf(ann.Range(ann.ctx, below("/both/open"))), nil},
			{"a range with the exception", errOf(ann.Range(ann.ctx, below("/both"))), denied},
			{"a wider range", errOf(ann.Range(ann.ctx, &pb.RangeRequest{Key: []byte("/ann/"), RangeEnd: []byte("/c")})), denied},
			{"another's key", errOf(bob.Range(bob.ctx, &pb.RangeRequest{Key: []byte("/ann/a"), Serializable: true})), denied},
			{"a compare", errOf(bob.Txn(bob.ctx, &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("/ann/a")}}})), denied},
			{"a branch that is not chosen", errOf(bob.Txn(bob.ctx, unchosen)), denied},
			{"a reader's put", reader.put("/ann/a", "", 0), denied},
			{"a reader's delete", reader.deleteBelow("/ann"), denied},
			{"a reader's lease", errOf(reader.LeaseGrant(reader.ctx, &pb.LeaseGrantRequest{TTL: 5})), denied},
			{"a put with another's lease", bob.put("/bob/a", "", lease), denied},
			{"revoking another's lease", bob.revoke(lease), denied},
			{"the keys of another's lease", errOf(bob.LeaseTimeToLive(bob.ctx, &pb.LeaseTimeToLiveRequest{ID: lease, Keys: true})), denied},
			{"a compaction", errOf(ann.Compact(ann.ctx, &pb.CompactionRequest{Revision: 1})), denied},
		} {
			ann.wants(test.what, test.err, test.want)
		}
		if n := len(must(bob.LeaseLeases(bob.ctx, &pb.LeaseLeasesRequest{})).Leases); n != 0 {
			t.Errorf("bob sees %d leases", n)
		}
		if url := must(stranger.MemberList(t.Context(), &pb.MemberListRequest{})).Members[0].ClientURLs[0]; url != "https://"+node.EtcdAddr() {
			t.Errorf("the member has the URL %s", url)
		}
		stranger.json("/v3/kv/range", `{"key":</ann/a>}`, 200, `"value":<1>`, "Authorization", "secret of ann")
		stranger.json("/v3/kv/range", `{"key":</ann/a>}`, 403, "permission denied", "Authorization", "secret of bob")
		stranger.json("/v3/kv/range", `{"key":</ann/a>}`, 401, "invalid auth token", "Authorization", "guess")
		stranger.json("/v3/lease/keepalive", fmt.Sprintf(`{"ID":"%d"}`, lease), 403, "permission denied", "Authorization", "secret of bob")
		stranger.json("/v3/watch", `{"create_request":{"key":</ann/a>}}`, 400, "user name is empty")
		admin.json("/v3/kv/range", `{"key":</ann/a>}`, 200, `"value":<1>`)

		if _, res := bob.watch("/ann"); !res.Canceled || !strings.Contains(res.CancelReason, "permission denied") {
			t.Errorf("bob watches: %v", res)
		}
		w, _ := reader.watch("/ann")
		must(db.Del(t.Context(), access.Dir+"/reader"))
		ann.mustPut("/ann/a", "2", 0)
		ann.wants("a watch after its rule was deleted", errOf(w.Recv()), denied)

		node.Stop()
		log := string(must(os.ReadFile(audit)))
		for _, want := range []string{`"call":"put","path":"/etcd/ann/a="`, `"call":"authenticate"`, `"event":"use","identity":"ann"`} {
			if !strings.Contains(log, want) {
				t.Errorf("the audit log lacks %s:\n%s", want, log)
			}
		}
	})
}

func TestNotOpenWithoutKeys(t *testing.T) {
	n, err := boot.Start(boot.Config{DataDir: t.TempDir(), Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "false", Etcd: ":0"})
	if err == nil {
		n.Stop(t.Context())
	}
	if err == nil || !strings.Contains(err.Error(), "--insecure") {
		t.Errorf("a port for other machines: %v", err)
	}
}

func TestLimits(t *testing.T) {
	run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster, e *caller) {
		var puts pb.TxnRequest
		for i := range 128 {
			puts.Success = append(puts.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(numbered("/d", i))}}})
		}
		e.wants("128 puts", errOf(e.Txn(e.ctx, &puts)), nil)
		e.mustPut("/d/more", "", 0)
		if n := must(e.DeleteRange(e.ctx, &pb.DeleteRangeRequest{Key: []byte("/d/0"), RangeEnd: []byte("/d/1")})).Deleted; n != 128 {
			t.Errorf("%d keys were deleted, want 128", n)
		}

		large := strings.Repeat("x", 1<<20)
		e.wants("a large value", e.put("/v", large+"x", 0), rpctypes.ErrGRPCRequestTooLarge)
		e.wants("a long key", e.put(large[:5000], "", 0), rpctypes.ErrGRPCRequestTooLarge)
		for i := range 3 {
			e.mustPut(numbered("/v", i), large, 0)
		}
		parts := 0
		stream := must(e.RangeStream(e.ctx, below("/v")))
		for res, err := stream.Recv(); err != io.EOF; res, err = stream.Recv() {
			parts++
			if len(must(res, err).RangeResponse.Kvs) != 1 || (res.RangeResponse.Count == 3) != (parts == 3) {
				t.Errorf("part %d has %d keys, and the count %d", parts, len(res.RangeResponse.Kvs), res.RangeResponse.Count)
			}
		}

		lease := e.grant(60)
		for i := range 150 {
			e.mustPut(numbered("/leased", i), "", lease)
		}
		must(c.Client().Set(t.Context(), "/ctl/cluster/limits", []byte("/ 1MiB\n")))
		e.wants("a put in a full store", e.put("/new", "", 0), rpctypes.ErrGRPCNoSpace)
		e.json("/v3/lease/keepalive", fmt.Sprintf(`{"ID":"%d"}`, lease), 200, `"TTL":"60"`)
		e.wants("a revocation in a full store", e.revoke(lease), nil)
		if n := must(e.Range(e.ctx, below("/leased"))).Count; n != 0 {
			t.Errorf("%d keys have outlived their lease", n)
		}
		e.wants("deleting a key in a full store", errOf(e.DeleteRange(e.ctx, &pb.DeleteRangeRequest{Key: []byte("/v/0000")})), nil)
		e.wants("deleting a range in a full store", e.deleteBelow("/v"), nil)
	})
}

// TestStalledWatch checks that a client that doesn't read can't hold its watches.
func TestStalledWatch(t *testing.T) {
	run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster, e *caller) {
		w, _ := e.watch("/w")
		for range 8 {
			e.mustPut("/w/a", strings.Repeat("x", 1<<20), 0)
		}
		poll.Until(t, "the watch to end", func() bool {
			res := must(c.HTTPClient().Get(c.Nodes()[0].URL() + "/metrics"))
			defer res.Body.Close()
			time.Sleep(5 * time.Second)
			return bytes.Contains(must(io.ReadAll(res.Body)), []byte("\ndoozer_etcd_watches 0\n"))
		})
		res, err := w.Recv()
		for version := int64(1); err == nil; version++ {
			if got := res.Events[0].Kv.Version; got != version {
				t.Fatalf("version %d, want %d", got, version)
			}
			res, err = w.Recv()
		}
		e.wants("the end of the watch", err, rpctypes.ErrGRPCTimeout)
	})
}

func TestGateway(t *testing.T) {
	run(t, doozertest.Options{}, func(t *testing.T, _ *doozertest.Cluster, e *caller) {
		next := e.lines("/v3/watch", `{"create_request":{"key":<a>}}`)
		next(`"created":true`)
		e.json("/v3/kv/put", `{"key":<a>,"value":<1>,"unknown":1}`, 200, `"revision":`)
		next(`"value":<1>`)
		e.json("/v3beta/kv/range", `{"key":<a>}`, 200, `"version":"1","value":<1>}],"count":"1"`)
		e.json("/v3/lease/grant", `{"ID":7,"TTL":9}`, 200, `"ID":"7","TTL":"9"`)
		next = e.lines("/v3/lease/keepalive", `{"ID":7} {"ID":8}`)
		next(`"ID":"7","TTL":"9"`)
		next(`"ID":"8"}`)
		e.json("/v3/cluster/member/list", ``, 200, `"name":"a","clientURLs":["`+e.url)
		e.json("/v3/maintenance/status", `{}`, 200, `"leader":"1"`)
		e.json("/v3/kv/lease/revoke", `{"ID":8}`, 404, `"error":"etcdserver: requested lease not found"`)
		e.json("/v3/kv/put", `{"key":`, 400, `"code":3`)
		e.json("/v3/kv/put", strings.Repeat(" ", 5<<20), 400, "request is too large")
		e.json("/v3/kv/put", `{"key":<a>}`, 403, "browsers", "Origin", "http://example.com")
		e.json("/v3/auth/authenticate", `{"name":"a","password":"b"}`, 400, "authentication is not enabled")
		e.json("/v3/auth/user/list", `{}`, 501, "doozer access")
		e.json("/v3/maintenance/snapshot", `{}`, 501, "doozer backup")
		e.wants("MemberAdd", errOf(e.MemberAdd(e.ctx, &pb.Unsupported{})), status.Error(codes.Unimplemented, "doozer does not support etcd's MemberAdd"))
	})
}

// TestWithoutMajority checks a port whose node is cut off, and then stopped.
func TestWithoutMajority(t *testing.T) {
	run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster, e *caller) {
		e.mustPut("/d/a", "1", 0)
		patient, _ := e.watch("/d")
		strict := *e
		strict.ctx = metadata.AppendToOutgoingContext(e.ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
		w, _ := strict.watch("/d")
		c.Nodes()[0].Isolate()
		e.wants("a watch that requires a leader", errOf(w.Recv()), rpctypes.ErrGRPCNoLeader)
		e.wants("a put that requires a leader", strict.put("/x", "", 0), rpctypes.ErrGRPCNoLeader)
		e.wants("a linearizable read", errOf(e.Range(e.ctx, below("/d"))), rpctypes.ErrGRPCTimeout)
		e.wants("a serializable read", errOf(e.Range(e.ctx, &pb.RangeRequest{Key: []byte("/d/a"), Serializable: true})), nil)
		dial(t, c, c.Nodes()[1], nil).mustPut("/d/a", "2", 0)
		c.Heal()
		if got := must(patient.Recv()).Events[0].Kv.Value; string(got) != "2" {
			t.Errorf("the watch has %q", got)
		}

		silent := must(c.Dial(t.Context(), c.Nodes()[0].EtcdAddr()))
		defer silent.Close()
		next := e.lines("/v3/watch", `{"create_request":{"key":<a>}}`)
		next("created")
		synctest.Wait()
		began := time.Now()
		c.Nodes()[0].Stop()
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the node has waited %v for its clients", took)
		}
		e.wants("a watch at a node that stops", errOf(patient.Recv()), rpctypes.ErrGRPCStopped)
		next(`"http_code":503,"http_status":"Service Unavailable","message":"etcdserver: server stopped"`)
	})
}
