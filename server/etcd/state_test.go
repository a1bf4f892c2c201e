package etcd

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/admission"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// The tests of this file put other writes exactly between the reads and the commit of a request.

// steppedNode is a real state without Raft, and its port.
type steppedNode struct {
	Node // nil; its other methods are not called
	*state.Machine
	t     *testing.T
	port  *Server
	index uint64
	rival func() // if not nil, it runs before each commit, except its own
}

type emptyDB struct{ state.DB }

func (emptyDB) Meta() checkpoint.Meta { return checkpoint.Meta{} }

func newSteppedNode(t *testing.T) *steppedNode {
	m, err := state.New(state.Config{DB: emptyDB{}})
	if err != nil {
		t.Fatal(err)
	}
	n := &steppedNode{Machine: m, t: t}
	limits := quota.Limits{}.OrDefault()
	n.port = &Server{
		cfg:       Config{State: m, Node: n},
		admission: admission.New(admission.Config{Machine: m, Limits: &limits, Shares: quota.NewShares(&limits, nil, nil)}),
		limits:    limits,
		scans:     semaphore.NewWeighted(1),
	}
	n.set(store.System, store.LevelFile, "4")
	return n
}

func (n *steppedNode) Sync(context.Context) *doozerpb.Error { return nil }

func (n *steppedNode) Commit(_ context.Context, _ access.Permit, cmd *store.Command) (int64, *doozerpb.Error) {
	if err := n.Prepare(cmd); err != nil {
		return 0, wire.ErrorOf(err)
	}
	if rival := n.rival; rival != nil {
		n.rival = nil
		rival()
		n.rival = rival
	}
	n.index++
	results := make([]any, 1)
	n.Apply(n.index, 1, [][]byte{cmd.Append(nil)}, results)
	res := results[0].(*store.Result)
	return res.Rev, wire.ErrorOf(res.Err)
}

func (n *steppedNode) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *steppedNode) set(kind store.Kind, path, value string) int64 {
	cmd := &store.Command{Kind: kind, Ops: []store.Op{{Path: path, Value: []byte(value)}}}
	rev, e := n.Commit(n.t.Context(), access.Permit{}, cmd)
	n.check(nodeError(e))
	return rev
}

func (n *steppedNode) put(key string, lease int64) *pb.PutResponse {
	res, err := n.port.Put(n.t.Context(), &pb.PutRequest{Key: []byte(key), Lease: lease, PrevKv: true})
	n.check(err)
	return res
}

func (n *steppedNode) del(key, end string) *pb.DeleteRangeResponse {
	res, err := n.port.DeleteRange(n.t.Context(), &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end), PrevKv: true})
	n.check(err)
	return res
}

// race calls write before each commit. The test fails if there are more than limit commits.
func (n *steppedNode) race(limit int64, write func(round int64)) {
	var round int64
	n.rival = func() {
		round++
		if round > limit {
			n.t.Fatalf("the request needs more than %d commits", limit)
		}
		write(round)
	}
}

// planDelete returns an attempt that is ready to delete the keys below /d.
func (n *steppedNode) planDelete() *attempt {
	a := &attempt{Server: n.port, ctx: n.t.Context(), files: map[string]*client.File{}}
	n.check(a.begin())
	_, err := (&txn{attempt: a}).del(&pb.DeleteRangeRequest{Key: []byte("/d/"), RangeEnd: []byte("/d0")})
	n.check(err)
	return a
}

func TestBusyKey(t *testing.T) {
	n := newSteppedNode(t)
	n.race(2, func(int64) { n.put("/k", 0) })
	if prev := n.put("/k", 0).PrevKv; prev.GetVersion() != 1 {
		t.Errorf("the put has replaced %v, want version 1", prev)
	}
	if prev := n.del("/k", "").PrevKvs; len(prev) != 1 || prev[0].Version != 3 {
		t.Errorf("the delete has removed %v, want version 3", prev)
	}
}

func TestBusyKeyWithLeases(t *testing.T) {
	n := newSteppedNode(t)
	const own = 3
	for id := int64(1); id <= own; id++ {
		n.set(store.Write, etcdfile.Lease(id), "60")
	}
	n.put("/k", own)
	n.race(2, func(round int64) { n.put("/k", round) })
	n.put("/k", own)
	n.rival = nil
	for id := int64(1); id <= own; id++ {
		_, err := n.port.LeaseRevoke(t.Context(), &pb.LeaseRevokeRequest{ID: id})
		n.check(err)
		kv, err := n.port.keyAt(t.Context(), []byte("/k"), n.Rev())
		n.check(err)
		if (kv == nil) != (id == own) {
			t.Errorf("after the end of lease %d the key is %v; it must end with lease %d", id, kv, own)
		}
	}
	n.check(n.port.eachFile(etcdfile.StateDir+"**", n.Rev(), func(e *store.Event) bool {
		t.Errorf("the leases have left %s", e.Path())
		return true
	}))
}

func TestRangeDeleteWithBusyNeighbors(t *testing.T) {
	n := newSteppedNode(t)
	n.put("/log/100", 0)
	n.race(3, func(round int64) {
		n.put("/log/151", 0)
		n.put("/log/200", 0)
		if round < 3 {
			n.put(fmt.Sprint("/log/14", round), 0)
		}
	})
	if got := n.del("/log/", "/log/150").Deleted; got != 3 {
		t.Errorf("%d keys were deleted, want the old one and two new ones", got)
	}
}

func TestCommitNeedsCurrentRules(t *testing.T) {
	n := newSteppedNode(t)
	n.put("/d/a", 0)
	token := "token " + access.HashToken("secret") + "\n"
	n.set(store.System, access.Dir+"/ann", token+"write /etcd/**\n")
	a := n.planDelete()
	a.permit = n.Permit(access.NewCaller("", access.ProvenCredentials{}, "secret"))
	n.set(store.System, access.Dir+"/ann", token+"read /etcd/**\n")
	if _, err := a.commit(); err != overloadedError(0) {
		t.Errorf("a commit with a withdrawn right: %v, want another attempt", err)
	}
}

// TestRanges compares scans and stems with keyRange.has, for keys whose paths have another order.
func TestRanges(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	parts := []string{"/", "/", "/", "a", "b", "0", "-", ".", " ", "%", "=", "\x00", "\xff", strings.Repeat("x", 239)}
	randomKey := func() (key []byte) {
		for range 1 + r.IntN(4) {
			key = append(key, parts[r.IntN(len(parts))]...)
		}
		return key
	}
	n := newSteppedNode(t)
	paths := map[string]string{}
	for range 2 * scanStep {
		key := randomKey()
		paths[string(key)] = etcdfile.Path(key)
		n.put(string(key), 0)
	}
	for range 200 {
		keys := keyRange{randomKey(), randomKey()}
		limit := 1 + r.IntN(2*store.MaxConds)
		stems := keys.stems(limit)
		invalid := func(stem string) bool { return store.Condition{Path: stem + "**"}.Files() == nil }
		if len(stems) > limit || slices.ContainsFunc(stems, invalid) {
			t.Fatalf("%q has the stems %q, want up to %d valid ones", keys, stems, limit)
		}
		visits := map[string]int{}
		n.check(n.port.scan(t.Context(), keys, n.Rev(), func(key []byte, _ *store.Event) error {
			visits[string(key)]++
			return nil
		}))
		for key, path := range paths {
			inside := keys.has([]byte(key))
			if visits[key] > 1 || inside != (visits[key] == 1) {
				t.Fatalf("the scan of %q visits %q %d times", keys, key, visits[key])
			}
			if inside && !slices.ContainsFunc(stems, func(stem string) bool { return strings.HasPrefix(path, stem) }) {
				t.Fatalf("%q has the stems %q, which miss %q", keys, stems, path)
			}
		}
	}
}

// TestPagesCountAllKeys compares pages with a sorted list, among files that are no keys.
func TestPagesCountAllKeys(t *testing.T) {
	need.Slow(t)
	r := rand.New(rand.NewPCG(1, 1))
	parts := []string{"/", "a", "b", "c", "d", "0", "1", "-", ".", "%", "=", "\x00", strings.Repeat("x", 233)}
	randomKey := func() string {
		key := string("///a"[r.IntN(4)])
		for range r.IntN(7) {
			key += parts[r.IntN(len(parts))]
		}
		return key
	}
	n := newSteppedNode(t)
	var all []string
	for range 8 * scanStep {
		all = append(all, randomKey())
		n.put(all[len(all)-1], 0)
	}
	for _, name := range []string{"d/other", "d/.z=", "d/z=z=", "d/%61=", "d/é="} {
		n.set(store.Write, etcdfile.KeyDir+name, "")
	}
	rev := n.Rev()
	n.del("/c", "/d")
	slices.Sort(all)
	all = slices.Compact(all)
	keysAt := map[int64][]string{
		rev: all,
		0:   slices.DeleteFunc(slices.Clone(all), func(key string) bool { return strings.HasPrefix(key, "/c") }),
	}
	for range 500 {
		keys := keyRange{[]byte(randomKey()), []byte([]string{randomKey(), "0", "\x00"}[r.IntN(3)])}
		req := &pb.RangeRequest{
			Key: keys.key, RangeEnd: keys.end, Revision: rev * r.Int64N(2), Limit: 1 + r.Int64N(20),
			SortOrder: pb.RangeRequest_SortOrder(r.IntN(3)), CountOnly: r.IntN(5) == 0,
		}
		want := slices.DeleteFunc(slices.Clone(keysAt[req.Revision]), func(key string) bool { return !keys.has([]byte(key)) })
		if req.SortOrder == pb.RangeRequest_DESCEND {
			slices.Reverse(want)
		}
		res, err := n.port.Range(t.Context(), req)
		n.check(err)
		var got []string
		for _, kv := range res.Kvs {
			got = append(got, string(kv.Key))
		}
		if int(res.Count) != len(want) || !req.CountOnly && !slices.Equal(got, want[:min(len(want), int(req.Limit))]) {
			t.Fatalf("%v returns %q of %d keys, want %d", req, got, res.Count, len(want))
		}
	}
}

// TestPageAfterForget reads a page after the store has forgotten the keys of the previous one.
func TestPageAfterForget(t *testing.T) {
	n := newSteppedNode(t)
	for _, key := range []string{"/a/1", "/a/2", "/b/1", "/b/2", "/b/3", "/b/4", "/b/5"} {
		n.put(key, 0)
	}
	req := &pb.RangeRequest{Key: []byte("/a/"), RangeEnd: []byte("/b0"), Revision: n.Rev(), Limit: 1}
	_, err := n.port.Range(t.Context(), req)
	n.check(err)
	n.del("/a/", "/a0")
	n.set(store.System, store.ForgetFile, "/etcd/a")
	req.Key = []byte("/b/")
	if res, err := n.port.Range(t.Context(), req); res.GetCount() != 5 {
		t.Errorf("the page is %v, %v, want a count of 5", res, err)
	}
}

func TestRecentCounts(t *testing.T) {
	from := func(key string) keyRange { return keyRange{[]byte(key), []byte("y")} }
	var c recentCounts
	c.add(from("c"), 1, 20)
	c.add(from("a"), 1, 30)
	c.add(from(strings.Repeat("d", maxCountBytes)), 1, 10)
	for key, want := range map[string]int64{"a": 0, "b": 30, "c": 30, "e": 20, "z": 0} {
		if got, ok := c.before(from(key), 1); got.n != want || ok != (want > 0) {
			t.Errorf("before %q: %d, %v, want %d", key, got.n, ok, want)
		}
	}
}

// TestCountUsesEarlierPage falsifies the count of a page, to show that the next one relies on it.
func TestCountUsesEarlierPage(t *testing.T) {
	n := newSteppedNode(t)
	for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
		n.put(key, 0)
	}
	req := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), Limit: 1}
	_, err := n.port.Range(t.Context(), req)
	n.check(err)
	n.port.counts.ring[0].n = 100
	req.Key = []byte("b")
	if res, err := n.port.Range(t.Context(), req); res.GetCount() != 99 {
		t.Errorf("the page is %v, %v, want a count of 99", res, err)
	}
}
