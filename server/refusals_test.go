package server

import (
	"strings"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"google.golang.org/grpc"
)

// TestLargeRefusals: a client that accepts only 4 KiB of headers (all known clients
// accept more) receives the reason of every error, whatever the request and the
// tree contain.
func TestLargeRefusals(t *testing.T) {
	n := start(t, quota.Limits{})
	ctx := testContext(t)
	conn := n.dial(grpc.WithMaxHeaderListSize(4 << 10))
	rpc := doozerpb.NewDoozerClient(conn)
	deep := strings.Repeat("/"+strings.Repeat("p", 100), 40)     // 4040 bytes
	snow := strings.Repeat("/"+strings.Repeat("\u2603", 80), 16) // each byte will be escaped
	missing := &doozerpb.If{Kind: doozerpb.If_MISSING}
	for _, path := range []string{"/f", deep, snow} {
		for _, size := range []int{0, 100, 1000, 3000, 6000, 1 << 20} {
			why := strings.Repeat("%", min(size, 4096))
			if _, err := rpc.Set(ctx, &doozerpb.SetRequest{Path: path, Value: make([]byte, size), Message: why}); err != nil {
				t.Fatal(err)
			}
			_, err := rpc.Set(ctx, &doozerpb.SetRequest{Path: path, If: missing})
			e := wantCode(t, err, doozerpb.Code_REV_MISMATCH)
			if p := e.Present; p == nil || !p.Exists || p.Len != int64(size) || p.Rev != e.Rev || e.Rev == 0 {
				t.Errorf("%.10s with %d bytes: %v", path, size, e)
			}
			if path == "/f" && (e.Path != path || size <= 100 && len(e.Present.Value) != size) {
				t.Errorf("a small file with %d bytes: %v", size, e)
			}
			_, err = rpc.Txn(ctx, &doozerpb.TxnRequest{Conditions: []*doozerpb.Condition{{Path: "/none"}, {Path: path, If: missing}}})
			if e := wantCode(t, err, doozerpb.Code_REV_MISMATCH); e.Index != 1 || e.Op {
				t.Errorf("txn on %.10s with %d bytes: %v", path, size, e)
			}
		}
		for what, err := range refusals(t, rpc, path+"x") {
			if codeOfAny(err) == doozerpb.Code_INTERNAL {
				t.Errorf("%s of %.10s: %v", what, path, err)
			}
		}
	}
	for what, err := range refusals(t, rpc, strings.Repeat("/\x01\u2603%", 10_000)) {
		if code := codeOfAny(err); code != doozerpb.Code_BAD_PATH && code != doozerpb.Code_BAD_GLOB {
			t.Errorf("%s of a bad path: %v", what, err)
		}
	}
}

// TestRefusalOnDo: errors on Do are not limited by headers. They include the
// complete current file, so that the writer can try again without another read.
func TestRefusalOnDo(t *testing.T) {
	n := start(t, quota.Limits{})
	value := strings.Repeat("v", 1<<20)
	rev := n.set(t, "/f", value)
	missing := &doozerpb.If{Kind: doozerpb.If_MISSING}
	d := openDo(t, n)
	for _, res := range d.do(
		&doozerpb.Request{Tag: 1, Op: &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: "/f", If: missing}}},
		&doozerpb.Request{Tag: 2, Op: &doozerpb.Request_Txn{Txn: &doozerpb.TxnRequest{Conditions: []*doozerpb.Condition{{Path: "/f", If: missing}}}}},
	) {
		if e := res.GetError(); e.GetCode() != doozerpb.Code_REV_MISMATCH || e.Rev != rev || string(e.Present.GetValue()) != value {
			t.Errorf("request %d: %v, %d bytes", res.Tag, e.GetCode(), len(e.GetPresent().GetValue()))
		}
	}
}

// refusals calls every method that takes a path or glob, with a path that doesn't
// exist.
func refusals(t *testing.T, rpc doozerpb.DoozerClient, path string) map[string]error {
	ctx := testContext(t)
	errs := map[string]error{}
	_, errs["get"] = rpc.Get(ctx, &doozerpb.GetRequest{Path: path})
	_, errs["stat"] = rpc.Stat(ctx, &doozerpb.StatRequest{Path: path})
	_, errs["del"] = rpc.Del(ctx, &doozerpb.DelRequest{Path: path})
	_, errs["txn"] = rpc.Txn(ctx, &doozerpb.TxnRequest{Ops: []*doozerpb.Op{{Path: path, Del: true}}})
	_, errs["await"] = rpc.Await(ctx, &doozerpb.AwaitRequest{Glob: path + "/", Before: 1})
	if list, err := rpc.List(ctx, &doozerpb.ListRequest{Dir: path}); err == nil {
		_, errs["list"] = list.Recv()
	}
	if log, err := rpc.Log(ctx, &doozerpb.LogRequest{Glob: path + "/"}); err == nil {
		_, errs["log"] = log.Recv()
	}
	if watch, err := rpc.Watch(ctx, &doozerpb.WatchRequest{Glob: path + "/"}); err == nil {
		_, errs["watch"] = watch.Recv()
	}
	return errs
}

// codeOfAny returns the doozer code of err, or INTERNAL if it has none.
func codeOfAny(err error) doozerpb.Code {
	code, _ := codeOf(err)
	return code
}
