package etcd_test

import (
	"encoding/json"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/doozertest"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

func puts(count int, lease func(i int) int64) *pb.TxnRequest {
	txn := new(pb.TxnRequest)
	for i := range count {
		put := &pb.PutRequest{Key: []byte(numbered("/d", i)), Lease: lease(i)}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	return txn
}

func gets(count int, r *pb.RangeRequest) *pb.TxnRequest {
	txn := new(pb.TxnRequest)
	for range count {
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}})
	}
	return txn
}

func TestLargeTxn(t *testing.T) {
	run(t, doozertest.Options{}, func(t *testing.T, _ *doozertest.Cluster, e *caller) {
		lease := e.grant(60)
		one := func(int) int64 { return lease }
		alternating := func(i int) int64 { return int64(i%2) * lease }
		w, _ := e.watch("/d")
		e.wants("1024 puts", errOf(e.Txn(e.ctx, puts(1024, one))), nil)
		if n := len(must(w.Recv()).Events); n != 1024 {
			t.Errorf("%d events, want 1024", n)
		}
		e.wants("1025 puts", errOf(e.Txn(e.ctx, puts(1025, one))), rpctypes.ErrGRPCTooManyOps)
		e.wants("150 puts with a lease beside others", errOf(e.Txn(e.ctx, puts(300, alternating))), nil)
		if err := errOf(e.Txn(e.ctx, puts(1024, alternating))); err == nil || !strings.Contains(err.Error(), "a transaction for each lease") {
			t.Errorf("512 puts with a lease beside others: %v, want the remedy", err)
		}

		nested := new(pb.TxnRequest)
		for range 200 {
			nested.Success = append(nested.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: gets(200, below("/none"))}})
		}
		e.wants("40,000 ranges", errOf(e.Txn(e.ctx, nested)), rpctypes.ErrGRPCTooManyOps)
		e.json("/v3/kv/txn", `{"compare":[{}`+strings.Repeat(",{}", 100_000)+"]}", 400, "too many operations")
		if !need.Quick() {
			e.wants("all keys 1000 times", errOf(e.Txn(e.ctx, gets(1000, below("/d")))), rpctypes.ErrGRPCRequestTooLarge)
		}
	})
}

// Each read needs all the memory of an identity, so they can only succeed one after the other.
func TestLargeReadsWait(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "it copies 400 MB")
	runAsAnn(t, "write /etcd/**\n", func(t *testing.T, _ *doozertest.Cluster, ann, _ *caller) {
		const keys = 65
		for i := range keys {
			ann.mustPut(numbered("/v", i), strings.Repeat("x", 1<<20), 0)
		}
		afterPut := puts(1, func(int) int64 { return 0 })
		afterPut.Success = append(afterPut.Success, gets(1, below("/v")).Success...)
		var wg sync.WaitGroup
		for range 2 {
			wg.Go(func() {
				res, err := ann.Range(ann.ctx, below("/v"))
				if err != nil || len(res.Kvs) != keys {
					t.Errorf("Range: %d keys, %v", len(res.GetKvs()), err)
				}
			})
			wg.Go(func() {
				res, err := ann.Txn(ann.ctx, afterPut)
				if err != nil || len(res.Responses[1].GetResponseRange().Kvs) != keys {
					t.Errorf("a range after a put: %v, or too few keys", err)
				}
			})
		}
		stream := must(ann.RangeStream(ann.ctx, below("/v")))
		got := 0
		for res, err := stream.Recv(); err != io.EOF; res, err = stream.Recv() {
			got += len(must(res, err).RangeResponse.Kvs)
		}
		wg.Wait()
		if got != keys {
			t.Errorf("RangeStream: %d keys, want %d", got, keys)
		}
		if version := ann.get("/d/0000").Version; version != 2 {
			t.Errorf("two puts have made %d versions", version)
		}
		ann.wants("over 2 GiB", errOf(ann.Txn(ann.ctx, gets(32, below("/v")))), rpctypes.ErrGRPCRequestTooLarge)
	})
}

func TestLargeJSON(t *testing.T) {
	run(t, doozertest.Options{}, func(t *testing.T, _ *doozertest.Cluster, e *caller) {
		e.mustPut("/d/large", strings.Repeat("x", 100_000), 0)
		e.fill("/d", 3, e.grant(60))
		want := must(e.Txn(e.ctx, gets(2, below("/d"))))
		res := e.post("/v3/kv/txn", string(must(protojson.Marshal(gets(2, below("/d"))))))
		text := must(io.ReadAll(res.Body))
		var got pb.TxnResponse
		if err := protojson.Unmarshal(text, &got); err != nil || !proto.Equal(&got, want) {
			t.Errorf("the response differs from that over gRPC: %v", err)
		}
		if !json.Valid(text) || !strings.Contains(string(text), `"responses":[{"response_range":{"header":{`) {
			t.Errorf("the text begins with %.200s", text)
		}
	})
}

func TestWatchOfHugeKey(t *testing.T) {
	run(t, doozertest.Options{}, func(t *testing.T, _ *doozertest.Cluster, e *caller) {
		w := must(e.Watch(e.ctx))
		create := &pb.WatchCreateRequest{Key: []byte("/a" + strings.Repeat("\x00", 1<<20)), RangeEnd: []byte("/c" + strings.Repeat("\x00", 10_000))}
		e.wants("the request", w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}), nil)
		must(w.Recv())
		synctest.Wait()
		for _, key := range []string{"/a", "/b", "/ca", "/c"} {
			e.mustPut(key, "", 0)
		}
		for _, want := range []string{"/b", "/c"} {
			if got := must(w.Recv()).Events[0].Kv.Key; string(got) != want {
				t.Errorf("an event of %s, want %s", got, want)
			}
		}
	})
}

func TestCompactNeedsRightToAllKeys(t *testing.T) {
	runAsAnn(t, "", func(t *testing.T, c *doozertest.Cluster, ann, admin *caller) {
		for rights, want := range map[string]error{
			"read /**\nwrite /etcd/app/**\n":           rpctypes.ErrGRPCPermissionDenied,
			"write /etcd/**\nexcept /etcd/secret/**\n": rpctypes.ErrGRPCPermissionDenied,
			"write /etcd/**\n":                         nil,
		} {
			setRule(t, c, rights)
			admin.mustPut("/a", "", 0)
			ann.wants(rights, errOf(ann.Compact(ann.ctx, &pb.CompactionRequest{Revision: admin.get("/a").ModRevision})), want)
		}
	})
}
