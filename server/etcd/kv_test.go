package etcd_test

import (
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
)

// fill puts n keys below dir.
func (e *caller) fill(dir string, n int, lease int64) {
	var puts pb.TxnRequest
	for i := range n {
		put := &pb.PutRequest{Key: []byte(numbered(dir, i)), Lease: lease}
		puts.Success = append(puts.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		if len(puts.Success) == 128 || i == n-1 {
			must(e.Txn(e.ctx, &puts))
			puts.Success = nil
		}
	}
}

func TestManyKeysEndAtOneRev(t *testing.T) {
	run(t, doozertest.Options{}, func(t *testing.T, _ *doozertest.Cluster, e *caller) {
		const keys = 1000
		for name, end := range map[string]func(lease int64) error{
			"range delete": func(int64) error { return e.deleteBelow("/d") },
			"revocation":   e.revoke,
		} {
			lease := e.grant(1000)
			e.fill("/d", keys, lease)
			w, _ := e.watch("/d")
			if err := end(lease); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			events := must(w.Recv()).Events
			if len(events) != keys || events[0].Kv.ModRevision != events[keys-1].Kv.ModRevision {
				t.Errorf("%s: %d events, want %d at one revision", name, len(events), keys)
			}
		}
	})
}

// TestMoreThanOneCommitHolds checks that a delete is then refused, but a lease still ends.
func TestMoreThanOneCommitHolds(t *testing.T) {
	need.Slow(t)
	run(t, doozertest.Options{}, func(t *testing.T, _ *doozertest.Cluster, e *caller) {
		const keys = 2200
		lease := e.grant(1000)
		e.fill("/d/"+strings.Repeat("\x00", 1300), keys, lease)
		count := below("/d")
		count.CountOnly = true
		e.wants("deleting 8 MiB of paths", e.deleteBelow("/d"), rpctypes.ErrGRPCRequestTooLarge)
		if n := must(e.Range(e.ctx, count)).Count; n != keys {
			t.Errorf("a refused delete has left %d keys, want %d", n, keys)
		}
		e.wants("the revocation", e.revoke(lease), nil)
		if n := must(e.Range(e.ctx, count)).Count; n != 0 {
			t.Errorf("%d keys have outlived their lease", n)
		}
	})
}

func TestKeysAreNeverVolatile(t *testing.T) {
	volatile := func(cfg *boot.Config) { cfg.Volatile = []string{"/etcd/**", "/**", "/e*/*", "/**=", "/beat/*"} }
	run(t, doozertest.Options{Configure: volatile}, func(t *testing.T, c *doozertest.Cluster, e *caller) {
		db := c.Client()
		var revs []int64
		previous := ""
		for _, value := range []string{"a", "b", "c"} {
			res := must(e.Put(e.ctx, &pb.PutRequest{Key: []byte("/k"), Value: []byte(value), PrevKv: true}))
			if got := string(res.PrevKv.GetValue()); got != previous {
				t.Errorf("the put of %q has replaced %q, want %q", value, got, previous)
			}
			previous = value
			revs = append(revs, must(db.Set(t.Context(), "/beat/x", []byte(value))))
		}
		if f := must(db.Get(t.Context(), "/beat/x", client.AtRev(revs[1]))); f.Rev != revs[0] {
			t.Errorf("the history has rev %d of a volatile file, want only %d", f.Rev, revs[0])
		}
	})
}
