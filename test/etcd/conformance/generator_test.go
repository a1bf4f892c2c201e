package conformance

import (
	"math/rand/v2"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"
)

// awkwardKeys are hard to store as files, or are in another order there.
var awkwardKeys = []string{
	"/a", "/a/", "/a/b", "/a/b/c", "/a//b", "/a0", "/a.", "/a=", "/a=/b", "/a%3D", "/a%", "/a%/", "/a*", "/a/**", "/a?", "/[a]", "/{a,b}", `/a\`,
	"/", "//", "/.", "/..", "/a/../b", "/%/a", "a", "a/", "a/b", "A", "b", " ", "a b", "a\n", "a\x00", "a\xff", "\x00", "\x00\x00", "\xff", "\xff\xff",
	"/é", "/\xc3", "/ctl/node", "/etcd-state/lock",
	"/" + strings.Repeat("n", 239), "/" + strings.Repeat("n", 240), "/" + strings.Repeat("n", 240) + "/x", "/" + strings.Repeat("n", 241),
	strings.Repeat("\x01", 300), strings.Repeat("d/", 600), strings.Repeat("d/", 600) + "e",
}

// generator makes random requests, most of them valid.
type generator struct {
	*rand.Rand
	keys    []string // few, so that requests meet
	skipped int      // requests that were not sent

	// The state of etcd.
	rev, compacted int64
	candidates     []*mvccpb.KeyValue // for contested
}

func newGenerator(seed uint64) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), rev: 1}
	for _, i := range g.Perm(len(awkwardKeys))[:20] {
		g.keys = append(g.keys, awkwardKeys[i])
	}
	return g
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// sometimes returns v once in n calls, and otherwise zero.
func sometimes[T any](g *generator, n int, v T) (zero T) {
	if g.oneIn(n) {
		return v
	}
	return zero
}

func (g *generator) key() []byte {
	if g.oneIn(30) {
		return []byte(pick(g, awkwardKeys...))
	}
	return []byte(pick(g, g.keys...))
}

// anyKey may also return the empty key, which is invalid.
func (g *generator) anyKey() []byte {
	if g.oneIn(200) {
		return nil
	}
	return g.key()
}

// span returns a range once in n calls, and otherwise a single key.
func (g *generator) span(n int) (key, end []byte) {
	key = g.anyKey()
	if !g.oneIn(n) || len(key) == 0 {
		return key, nil
	}
	switch g.IntN(6) {
	case 0:
		return pick(g, key, []byte{0}), []byte{0}
	case 1, 2:
		return key, g.key()
	case 3:
		key = key[:1+g.IntN(len(key))]
	}
	return key, []byte(clientv3.GetPrefixRangeEnd(string(key)))
}

func (g *generator) value() []byte { return []byte(pick(g, "", "a", "b", "ab", "\x00\xff", "\n")) }

func (g *generator) lease() int64 { return pick[int64](g, 1, 2, 3, 0x5f, -1) }

// pastRev returns a revision that may be compacted.
func (g *generator) pastRev() int64 { return max(g.rev-g.Int64N(pick[int64](g, 5, 30, 150)), 1) }

// anyRev may also return a future revision.
func (g *generator) anyRev() int64 {
	return pick(g, g.pastRev(), g.pastRev(), g.pastRev(), g.pastRev(), max(g.compacted+g.Int64N(3)-1, 0), g.rev+g.Int64N(2))
}

// filterRev is like anyRev, but skips the next revision. A transaction may create that one
// before it reads, and its rev in doozer is not known when the request is translated.
func (g *generator) filterRev() int64 {
	rev := g.anyRev()
	if rev == g.rev+1 {
		rev++
	}
	return rev
}

func (g *generator) compaction() *pb.CompactionRequest {
	return &pb.CompactionRequest{Revision: pick(g, g.anyRev(), g.anyRev(), g.anyRev(), g.Int64N(2)-1), Physical: g.oneIn(2)}
}

func (g *generator) request() proto.Message {
	switch n := g.IntN(100); {
	case n < 20:
		return g.put()
	case n < 38:
		r := g.get()
		r.Revision += sometimes(g, 50, -r.Revision-1)
		r.Limit += sometimes(g, 50, -r.Limit-1)
		return r
	case n < 42:
		r := g.get()
		return streamedRange{&pb.RangeRequest{
			Key:       r.Key,
			RangeEnd:  r.RangeEnd,
			Limit:     r.Limit,
			Revision:  r.Revision,
			KeysOnly:  r.KeysOnly,
			CountOnly: r.CountOnly,
		}}
	case n < 46:
		return g.del()
	case n < 80:
		return g.txn(2)
	case n < 85:
		return g.contest()
	case n < 92:
		// The TTLs are far apart, so the order of expiry doesn't depend on the clock.
		id := g.lease()
		return &pb.LeaseGrantRequest{ID: id, TTL: (id+2)*100_000 + sometimes[int64](g, 20, 9e9)}
	case n < 94:
		return &pb.LeaseRevokeRequest{ID: g.lease()}
	case n < 97:
		return &pb.LeaseTimeToLiveRequest{ID: g.lease(), Keys: !g.oneIn(4)}
	case n < 99:
		return &pb.LeaseKeepAliveRequest{ID: g.lease()}
	}
	return &pb.LeaseLeasesRequest{}
}

// contested is the name of a lock, and also of an election.
const contested = "/lock"

// contest returns a request for the Lock or Election service that need not wait.
func (g *generator) contest() proto.Message {
	name := []byte(contested)
	if len(g.candidates) == 0 {
		return pick[proto.Message](g, &v3lockpb.LockRequest{Name: name, Lease: g.lease()},
			&v3electionpb.CampaignRequest{Name: name, Lease: g.lease(), Value: g.value()}, &v3electionpb.LeaderRequest{Name: name})
	}
	kv := g.candidates[0]
	leader := &v3electionpb.LeaderKey{Name: name, Key: kv.Key, Rev: kv.CreateRevision - sometimes[int64](g, 4, 1), Lease: kv.Lease}
	if g.oneIn(10) {
		leader = nil
	}
	return pick[proto.Message](g, &v3lockpb.UnlockRequest{Key: kv.Key}, &v3electionpb.LeaderRequest{Name: name},
		&v3electionpb.ProclaimRequest{Leader: leader, Value: g.value()}, &v3electionpb.ResignRequest{Leader: leader})
}

func (g *generator) put() *pb.PutRequest {
	r := &pb.PutRequest{Key: g.anyKey(), PrevKv: g.oneIn(2), IgnoreValue: g.oneIn(15), IgnoreLease: g.oneIn(15)}
	if !r.IgnoreValue || g.oneIn(10) {
		r.Value = g.value()
	}
	if !r.IgnoreLease || g.oneIn(3) {
		r.Lease = sometimes(g, 4, g.lease())
	}
	return r
}

func (g *generator) get() *pb.RangeRequest {
	r := &pb.RangeRequest{
		Limit: sometimes(g, 2, g.Int64N(6)), Revision: sometimes(g, 4, g.anyRev()),
		SortOrder:  sometimes(g, 2, pb.RangeRequest_SortOrder(g.IntN(3))) + sometimes[pb.RangeRequest_SortOrder](g, 200, 3),
		SortTarget: sometimes(g, 2, pb.RangeRequest_SortTarget(g.IntN(5))) + sometimes[pb.RangeRequest_SortTarget](g, 200, 5),
		KeysOnly:   g.oneIn(6), CountOnly: g.oneIn(10), Serializable: g.oneIn(5),
		MinModRevision: sometimes(g, 12, g.filterRev()), MaxModRevision: sometimes(g, 12, g.filterRev()),
		MinCreateRevision: sometimes(g, 12, g.filterRev()), MaxCreateRevision: sometimes(g, 12, g.filterRev()),
	}
	r.Key, r.RangeEnd = g.span(pick(g, 1, 2))
	return r
}

func (g *generator) del() *pb.DeleteRangeRequest {
	r := &pb.DeleteRangeRequest{PrevKv: g.oneIn(2)}
	r.Key, r.RangeEnd = g.span(4)
	return r
}

func (g *generator) compare() *pb.Compare {
	c := &pb.Compare{Result: pb.Compare_CompareResult(g.IntN(4)), Target: pb.Compare_CompareTarget(g.IntN(5))}
	c.Key, c.RangeEnd = g.span(4)
	union := c.Target
	if g.oneIn(30) { // the value doesn't fit the target, or is missing
		union = pb.Compare_CompareTarget(g.IntN(6))
	}
	switch union {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: g.Int64N(4)}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: pick(g, 0, g.anyRev())}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: pick(g, 0, g.anyRev())}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: g.value()}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: pick(g, 0, g.lease())}
	}
	c.Result += sometimes[pb.Compare_CompareResult](g, 100, 4)
	c.Target += sometimes[pb.Compare_CompareTarget](g, 100, 5)
	return c
}

// txn returns a transaction with at most depth levels below it.
func (g *generator) txn(depth int) *pb.TxnRequest {
	r := &pb.TxnRequest{Success: g.ops(depth), Failure: g.ops(depth)}
	for range g.IntN(3) {
		r.Compare = append(r.Compare, g.compare())
	}
	return r
}

func (g *generator) ops(depth int) (ops []*pb.RequestOp) {
	for range g.IntN(4) {
		op := new(pb.RequestOp)
		switch n := g.IntN(300); {
		case n == 0: // invalid
		case n < 120:
			op.Request = &pb.RequestOp_RequestPut{RequestPut: g.put()}
		case n < 160:
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: g.del()}
		case n < 210 && depth > 0:
			op.Request = &pb.RequestOp_RequestTxn{RequestTxn: g.txn(depth - 1)}
		default:
			op.Request = &pb.RequestOp_RequestRange{RequestRange: g.get()}
		}
		ops = append(ops, op)
	}
	return ops
}

func (g *generator) watchAll() *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{RangeEnd: []byte{0}, PrevKv: true}
}

func (g *generator) watch(from int64) *pb.WatchCreateRequest {
	r := &pb.WatchCreateRequest{StartRevision: from, PrevKv: g.oneIn(2), Fragment: g.oneIn(4), WatchId: sometimes(g, 3, g.Int64N(9))}
	r.Key, r.RangeEnd = g.span(pick(g, 1, 2))
	for _, filter := range []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT, pb.WatchCreateRequest_NODELETE} {
		if g.oneIn(6) {
			r.Filters = append(r.Filters, filter)
		}
	}
	return r
}
