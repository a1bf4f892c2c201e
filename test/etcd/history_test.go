package etcd

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/doozer-store/doozer/doozertest"
)

const counter = "/counter"

// fill puts the values 0 to n-1 into counter, and returns their revisions.
func fill(ctx context.Context, t *testing.T, cli *clientv3.Client, n int) (revs []int64) {
	t.Helper()
	for i := range n {
		res, err := cli.Put(ctx, counter, strconv.Itoa(i))
		check(t, err)
		revs = append(revs, res.Header.Revision)
	}
	return revs
}

// A full history drops the changes of its busiest author first, and keeps older ones of
// others. Clients of etcd must not see the gaps.
func TestFullHistory(t *testing.T) {
	doozertest.Run(t, forgetful, func(t *testing.T, c *doozertest.Cluster) {
		ctx := limited(t)
		cli := connect(t, c, c.Nodes()[0])
		for _, value := range []string{"old", "new"} {
			_, err := c.Client().Set(ctx, "/other", []byte(value))
			check(t, err)
		}
		revs := fill(ctx, t, cli, 4*shortHistory)

		for _, n := range c.Nodes()[:2] {
			cli := connect(t, c, n)
			readable := 0
			for i, rev := range revs {
				res, err := cli.Get(ctx, "/", clientv3.WithPrefix(), clientv3.WithRev(rev))
				if errors.Is(err, rpctypes.ErrCompacted) && readable == 0 {
					continue
				}
				check(t, err)
				readable++
				if len(res.Kvs) != 1 || string(res.Kvs[0].Value) != strconv.Itoa(i) || res.Kvs[0].ModRevision != rev {
					t.Fatalf("revision %d has %v, want the value %d", rev, res.Kvs, i)
				}
			}
			if readable < shortHistory/2 || readable == len(revs) {
				t.Fatalf("%d of %d revisions are readable, with a history of %d", readable, len(revs), shortHistory)
			}

			oldest := len(revs) - readable
			for _, i := range []int{0, oldest / 2, oldest - 1, oldest, oldest + 1, len(revs) - 1} {
				want := int64(0)
				if i < oldest {
					want = revs[oldest]
				}
				if got := watchFrom(ctx, t, cli, revs, revs[i]); got != want {
					t.Errorf("a watch from %d has the compacted revision %d, want %d", revs[i], got, want)
				}
			}
		}
	})
}

// watchFrom checks that a watch has all changes of fill from a revision on, with their
// previous values. If the watch is rejected instead, it returns the compacted revision.
func watchFrom(ctx context.Context, t *testing.T, cli *clientv3.Client, revs []int64, from int64) (compacted int64) {
	t.Helper()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	i := slices.Index(revs, from)
	for res := range cli.Watch(ctx, counter, clientv3.WithRev(from), clientv3.WithPrevKV()) {
		if res.CompactRevision != 0 {
			return res.CompactRevision
		}
		for _, ev := range res.Events {
			if ev.Kv.ModRevision != revs[i] || string(ev.Kv.Value) != strconv.Itoa(i) || string(ev.PrevKv.GetValue()) != strconv.Itoa(i-1) {
				t.Fatalf("a watch from %d has %v, want the value %d at %d", from, ev, i, revs[i])
			}
			i++
			if i == len(revs) {
				return 0
			}
		}
	}
	t.Fatalf("a watch from %d ended before %d", from, revs[i])
	return 0
}
