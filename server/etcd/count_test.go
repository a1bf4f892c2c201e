package etcd

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// countOf reads the first key of a range at rev, and returns the count of the response.
func (n *steppedNode) countOf(keys keyRange, rev int64) int64 {
	n.t.Helper()
	req := &pb.RangeRequest{Key: keys.key, RangeEnd: keys.end, Limit: 1, Revision: rev}
	res, err := n.port.Range(n.t.Context(), req)
	n.check(err)
	return res.Count
}

// TestCountFollowsChanges polls the first key of a range while keys come and go.
func TestCountFollowsChanges(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	n := newSteppedNode(t)
	keys := keyRange{[]byte("/q/1"), []byte("/q/8")}
	inRange := map[string]bool{}
	for step := range 1500 {
		key := fmt.Sprint("/q/", r.IntN(10), []string{"", "/", "%", "/x"}[r.IntN(4)], r.IntN(5))
		switch op := r.IntN(20); {
		case op == 0:
			n.set(store.Write, etcdfile.KeyDir+"q/3/no-key", "")
		case op == 1:
			n.set(store.System, store.ForgetFile, "/etcd/q/4")
		case op < 7:
			n.del(key, "")
			delete(inRange, key)
		default:
			n.put(key, 0)
			if keys.has([]byte(key)) {
				inRange[key] = true
			}
		}
		if r.IntN(3) > 0 {
			continue
		}
		if got := n.countOf(keys, 0); got != int64(len(inRange)) {
			t.Fatalf("step %d: the count is %d, want %d", step, got, len(inRange))
		}
	}
}

// TestCountUsesEarlierRev falsifies a count, to show which later reads rely on it.
func TestCountUsesEarlierRev(t *testing.T) {
	keys := keyRange{[]byte("a"), []byte("z")}
	var many []store.Op
	for i := range maxCountChanges + 1 {
		many = append(many, store.Op{Path: etcdfile.Path(fmt.Append(nil, "x", i))})
	}
	commit := func(n *steppedNode, ops []store.Op) {
		_, e := n.Commit(t.Context(), access.Permit{}, &store.Command{Kind: store.Write, Ops: ops})
		n.check(nodeError(e))
	}
	for _, c := range []struct {
		name string
		read func(n *steppedNode) int64
		want int64
	}{
		{"no change", func(n *steppedNode) int64 { return n.countOf(keys, 0) }, 100},
		{"a new key", func(n *steppedNode) int64 {
			n.put("g", 0)
			return n.countOf(keys, 0)
		}, 101},
		{"an older rev", func(n *steppedNode) int64 { return n.countOf(keys, n.Rev()-1) }, 5},
		{"another end", func(n *steppedNode) int64 { return n.countOf(keyRange{keys.key, []byte("y")}, 0) }, 6},
		{"a large transaction", func(n *steppedNode) int64 {
			commit(n, many)
			return n.countOf(keys, 0)
		}, 6 + int64(len(many))},
		{"many transactions", func(n *steppedNode) int64 {
			for part := range slices.Chunk(many, 100) {
				commit(n, part)
			}
			return n.countOf(keys, 0)
		}, 6 + int64(len(many))},
	} {
		n := newSteppedNode(t)
		for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
			n.put(key, 0)
		}
		n.countOf(keys, 0)
		n.port.counts.ring[0].n = 100
		if got := c.read(n); got != c.want {
			t.Errorf("%s: the count is %d, want %d", c.name, got, c.want)
		}
	}
}
