package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/drill/proxy"
)

// This file has the workloads that only etcd's API can express. Each checks its responses.

const (
	deletedKeys = 10_000
	pagedKeys   = 100_000
	pageSize    = 500
	prefixes    = 300
	// peerDelay is the time that a message takes from one distant server to another.
	peerDelay = 5 * time.Millisecond
)

// distantGroup is the group of workloads whose servers are peerDelay apart.
const distantGroup = "distant"

func (n *network) delayPeers(delay time.Duration) {
	for _, l := range n.peerLinks() {
		l.Delay(proxy.Both, delay)
	}
}

// etcdClients has a client for each server. The leader's client is first.
type etcdClients []*clientv3.Client

// etcdWorkload returns a workload for systems whose clients are spread and are those of etcd.
func etcdWorkload(name, group string, do func(etcdClients, context.Context, *options) (figures, error)) *workload {
	return &workload{name: name, group: group, do: func(s system, o *options) (figures, error) {
		leader, err := awaitLeader(s)
		if err != nil {
			return nil, err
		}
		conns, err := dialEach(len(s.nodes()), func(i int) (conn, error) { return s.dial(leader + i) })
		if err != nil {
			return nil, err
		}
		defer closeAll(conns)
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		var cs etcdClients
		for _, c := range conns {
			cs = append(cs, c.(*etcdConn).Client)
		}
		return do(cs, ctx, o)
	}}
}

// fill puts n keys, whose names are format with a number. It returns when all servers have them.
func (cs etcdClients) fill(ctx context.Context, format string, n int) error {
	value := string(make([]byte, tableValue))
	var puts []clientv3.Op
	for i := range n {
		puts = append(puts, clientv3.OpPut(fmt.Sprintf(format, i), value))
	}
	var g errgroup.Group
	g.SetLimit(8)
	for part := range slices.Chunk(puts, 100) {
		g.Go(func() error {
			_, err := cs[0].Txn(ctx).Then(part...).Commit()
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, c := range cs {
		if _, err := c.Get(ctx, "/"); err != nil {
			return err
		}
	}
	return nil
}

func elapsed(start time.Time) figures { return figures{"time ms": time.Since(start).Seconds() * 1000} }

func deletePrefix(ctx context.Context, c *clientv3.Client, prefix string, want int64) error {
	res, err := c.Delete(ctx, prefix, clientv3.WithPrefix())
	if err == nil && res.Deleted != want {
		err = fmt.Errorf("delete %s: %d keys, want %d", prefix, res.Deleted, want)
	}
	return err
}

// deleteMany deletes a large directory with one request.
func (cs etcdClients) deleteMany(ctx context.Context, _ *options) (figures, error) {
	if err := cs.fill(ctx, "/folder/%06d", deletedKeys); err != nil {
		return nil, err
	}
	start := time.Now()
	err := deletePrefix(ctx, cs[0], "/folder/", deletedKeys)
	return elapsed(start), err
}

// deletePrefixes deletes many small directories at the same time.
func (cs etcdClients) deletePrefixes(ctx context.Context, _ *options) (figures, error) {
	if err := cs.fill(ctx, "/job/%d/a", prefixes); err != nil {
		return nil, err
	}
	start := time.Now()
	var g errgroup.Group
	for i := range prefixes {
		g.Go(func() error { return deletePrefix(ctx, cs[i%len(cs)], fmt.Sprintf("/job/%d/", i), 1) })
	}
	err := g.Wait()
	return elapsed(start), err
}

// readPages reads a large directory in pages, all at the revision of the first.
func (cs etcdClients) readPages(ctx context.Context, _ *options) (figures, error) {
	if err := cs.fill(ctx, "/paged/%06d", pagedKeys); err != nil {
		return nil, err
	}
	start := time.Now()
	from := "/paged/"
	var rev int64
	for left := pagedKeys; left > 0; left -= pageSize {
		res, err := cs[0].Get(ctx, from, clientv3.WithRange("/paged0"), clientv3.WithLimit(pageSize), clientv3.WithRev(rev))
		if err != nil {
			return nil, err
		}
		if len(res.Kvs) != pageSize || res.Count != int64(left) {
			return nil, fmt.Errorf("page from %q: %d of %d keys, want %d of %d", from, len(res.Kvs), res.Count, pageSize, left)
		}
		if rev == 0 {
			rev = res.Header.Revision
		}
		from = string(res.Kvs[pageSize-1].Key) + "\x00"
	}
	return elapsed(start), nil
}

// compete lets one caller at each server put the same key.
func (cs etcdClients) compete(ctx context.Context, o *options) (figures, error) {
	if err := cs.fill(ctx, "/contested/%d", 1); err != nil {
		return nil, err
	}
	rates := make([]float64, len(cs))
	start := time.Now()
	var g errgroup.Group
	for i, c := range cs {
		g.Go(func() error {
			for puts := 1; time.Since(start) < o.duration; puts++ {
				if _, err := c.Put(ctx, "/contested/0", ""); err != nil {
					return err
				}
				rates[i] = float64(puts) / time.Since(start).Seconds()
			}
			return nil
		})
	}
	err := g.Wait()
	return figures{"fastest ops/s": slices.Max(rates), "slowest ops/s": slices.Min(rates)}, err
}
