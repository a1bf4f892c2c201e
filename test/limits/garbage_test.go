package limits

import (
	"bytes"
	"fmt"
	"testing"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// TestReadsLeaveLittleGarbage checks that a node allocates much less than it sends, for each way
// to read a large value. A full node has no room for a copy for each reader.
func TestReadsLeaveLittleGarbage(t *testing.T) {
	need.Tier(t, need.All)
	n := start(t, testedDoozerd(t), 1)
	file := largeFile(0)
	rev := n.set(file, bytes.Repeat([]byte("a \"quoted\" line\n"), mib/16))
	get := &doozerpb.GetRequest{Path: file}
	list := &doozerpb.ListRequest{Glob: file, Values: true}
	for name, read := range map[string]call{
		"get in Do":  n.do(encode(&doozerpb.Request{Op: &doozerpb.Request_Get{Get: get}})),
		"list in Do": n.do(encode(&doozerpb.Request{Op: &doozerpb.Request_List{List: list}})),
		"Get":        n.rpc(getMethod, get),
		"List":       n.rpc(listMethod, list),
		"Log":        n.rpc(logMethod, &doozerpb.LogRequest{Glob: file}),
		"Watch":      n.open(watchMethod, same(encode(&doozerpb.WatchRequest{Glob: file, From: rev}))).untilLarge,
		"HTTP get":   n.web("GET", "/v1/files"+file, nil),
		"HTTP list":  n.web("GET", "/v1/list?values&glob="+file, nil),
		"etcd":       n.rpc(rangeMethod, &pb.RangeRequest{Key: []byte("/0")}),
		"etcd JSON":  n.web("POST", "/v3/kv/range", fmt.Appendf(nil, `{"key":%q}`, b64("/0"))),
	} {
		const reads = 20
		const allocated = "go_memstats_alloc_bytes_total"
		before := n.await(allocated, 1)
		for range reads {
			n.check(read(n.ctx, 0))
		}
		each := int(n.await(allocated, 1)-before) / reads
		t.Logf("%s: %d KiB", name, each>>10)
		if each > mib/2 {
			t.Errorf("%s: the node allocates %d KiB to send 1 MiB", name, each>>10)
		}
	}
}
