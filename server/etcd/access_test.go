package etcd_test

import (
	"context"
	"crypto/tls"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/doozer-store/doozer/doozertest"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/server/access"
)

// setRule creates or replaces the access rule of ann.
func setRule(t *testing.T, c *doozertest.Cluster, rights string) {
	rule := "token " + access.HashToken("secret") + "\n" + rights
	must(c.Client().Set(t.Context(), access.Dir+"/ann", []byte(rule)))
}

// runAsAnn is like run, in a cluster with keys. Like some of etcd's clients, ann sends her token
// as "authorization", without a scheme.
func runAsAnn(t *testing.T, rights string, f func(t *testing.T, c *doozertest.Cluster, ann, admin *caller)) {
	run(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster, _ *caller) {
		setRule(t, c, rights)
		ann := dial(t, c, c.Nodes()[0], tlsOf(t, c.KeyFile(), false))
		ann.ctx = metadata.AppendToOutgoingContext(ann.ctx, "authorization", "secret")
		f(t, c, ann.withDeadline(), dial(t, c, c.Nodes()[0], tlsOf(t, c.KeyFile(), true)))
	})
}

// keepAlive renews a lease on a new stream.
func (e *caller) keepAlive(id int64) error {
	ctx, cancel := context.WithCancel(e.ctx)
	defer cancel()
	stream := must(e.LeaseKeepAlive(ctx))
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv has the error
	res, err := stream.Recv()
	if err == nil && res.TTL == 0 {
		return rpctypes.ErrGRPCLeaseNotFound
	}
	return err
}

func TestLeaseNeedsRightToKeys(t *testing.T) {
	runAsAnn(t, "write /etcd/a/**\nwrite /etcd/b/**\n", func(t *testing.T, c *doozertest.Cluster, ann, admin *caller) {
		denied := rpctypes.ErrGRPCPermissionDenied
		shared := ann.grant(60)
		admin.mustPut("/admin", "", shared)
		ann.wants("revoking a lease with another's key", ann.revoke(shared), denied)
		must(c.Client().Del(t.Context(), "/etcd/admin="))
		ann.wants("renewing it after that key was deleted by hand", ann.keepAlive(shared), nil)

		id := ann.grant(5)
		ann.mustPut("/b/leader", "", id)
		ann.wants("renewing with the right", ann.keepAlive(id), nil)
		setRule(t, c, "write /etcd/a/**\n")
		ann.wants("renewing without the right", ann.keepAlive(id), denied)
		ann.wants("revoking without the right", ann.revoke(id), denied)
		admin.awaitDeletion("/b/leader")
	})
}

// TestWaiterLosesRight checks that such a caller neither gets the lock nor blocks it.
func TestWaiterLosesRight(t *testing.T) {
	const write = "write /etcd/m/**\n"
	runAsAnn(t, write, func(t *testing.T, c *doozertest.Cluster, ann, admin *caller) {
		for _, withdraw := range []func(){
			func() { setRule(t, c, "read /etcd/m/**\n") },
			func() { must(c.Client().Del(t.Context(), access.Dir+"/ann")) },
		} {
			setRule(t, c, write)
			holder := admin.grant(1000)
			admin.wants("Lock", admin.lock(admin.ctx, holder), nil)
			waiter := ann.grant(1000)
			result := ann.startLock(ann.ctx, waiter)
			admin.awaitKey(lockKey(waiter))
			withdraw()
			admin.wants("revoking the holder's lease", admin.revoke(holder), nil)
			ann.wants("Lock without the right", <-result, rpctypes.ErrGRPCPermissionDenied)
			admin.awaitDeletion(lockKey(waiter))
		}
	})
}

func TestRateLimitSparesLeasesAndWatches(t *testing.T) {
	runAsAnn(t, "write /etcd/a/**\nlimit 2/s\n", func(t *testing.T, _ *doozertest.Cluster, ann, admin *caller) {
		exceed := func() {
			var err error
			for range 5 {
				_, err = ann.Range(ann.ctx, below("/a"))
			}
			ann.wants("the fifth read", err, rpctypes.ErrGRPCRequestTooManyRequests)
		}
		time.Sleep(time.Second) // a new node allows no burst
		id := ann.grant(2)
		began := time.Now()
		for range 20 {
			exceed()
			synctest.Wait()
			ann.wants("a keep-alive", ann.keepAlive(id), nil)
		}
		if took := time.Since(began); took < time.Second {
			t.Errorf("20 keep-alives of one lease took %v, want pauses between them", took)
		}
		exceed()
		w, _ := ann.watch("/a")
		admin.mustPut("/a/k", "", 0)
		ann.wantsEvent(w, "/a/k")
	})
}

func TestTLS12(t *testing.T) {
	run(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster, _ *caller) {
		node := c.Nodes()[0]
		config := tlsOf(t, c.KeyFile(), true)
		config.MaxVersion = tls.VersionTLS12
		e := dial(t, c, node, config)
		e.mustPut("/a", "1", 0)
		e.json("/v3/kv/range", `{"key":</a>}`, 200, `"value":<1>`)

		for addr, version := range map[string]uint16{node.Addr(): tls.VersionTLS12, node.EtcdAddr(): tls.VersionTLS11} {
			raw := must(c.Dial(t.Context(), addr))
			err := tls.Client(raw, &tls.Config{ServerName: "a", MinVersion: version, MaxVersion: version}).Handshake()
			raw.Close()
			if err == nil || !strings.Contains(err.Error(), "protocol version") {
				t.Errorf("%s at %s: %v, want the version to be refused", tls.VersionName(version), addr, err)
			}
		}
	})
}
