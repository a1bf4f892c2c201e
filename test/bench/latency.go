package main

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
)

// This file has the workloads that measure how long single calls take.

const (
	// steadyFiles is the number of files of the steady workloads, and steadyRate their calls a
	// second.
	steadyFiles = 1_000_000
	steadyRate  = 1000
	// steadySpans is their length without a backup, in multiples of -for.
	steadySpans = 10
	// millionSpans is the length of setsOnMillion, in multiples of -for: by default, a minute.
	millionSpans = 30
	// loadTxn is the number of files that one transaction loads. It is etcd's limit.
	loadTxn = 128
	// remoteGroup is the group of workloads whose servers are remoteDelay apart in each direction.
	remoteGroup = "remote"
	remoteDelay = 30 * time.Millisecond
	// remoteGets is the number of gets at each of these servers.
	remoteGets = 21
)

// txnWriter is a conn that can write many files in one transaction.
type txnWriter interface {
	setAll(ctx context.Context, keys []string, size int) error
}

func (c *doozerConn) setAll(ctx context.Context, keys []string, size int) error {
	var ops []client.Op
	for _, key := range keys {
		ops = append(ops, client.SetOp(key, nextValue(size)))
	}
	_, err := c.Txn(ctx, client.Txn{Do: ops})
	return err
}

func (c *etcdConn) setAll(ctx context.Context, keys []string, size int) error {
	var ops []clientv3.Op
	for _, key := range keys {
		ops = append(ops, clientv3.OpPut(key, aliasString(nextValue(size))))
	}
	_, err := c.Txn(ctx).Then(ops...).Commit()
	return err
}

// loadSteadyFiles returns the files of the steady workloads. The first call writes them through c.
func (o *options) loadSteadyFiles(c conn) (*fileSet, error) {
	if o.steady != nil {
		return o.steady, nil
	}
	p := newFileSet("/steady", steadyFiles, o.value)
	g, ctx := errgroup.WithContext(context.Background())
	g.SetLimit(8)
	for keys := range slices.Chunk(p.paths, loadTxn) {
		g.Go(func() error { return c.(txnWriter).setAll(ctx, keys, p.size) })
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	o.steady = p
	time.Sleep(o.settle)
	return p, nil
}

// dialSteadyFiles is loadSteadyFiles with its own connection.
func (o *options) dialSteadyFiles(s system) (*fileSet, error) {
	c, err := s.dial(0)
	if err != nil {
		return nil, err
	}
	defer c.close()
	return o.loadSteadyFiles(c)
}

// setsOnMillion measures sets for long enough to include garbage collections and checkpoints.
func setsOnMillion(s system, o *options) (figures, error) {
	p, err := o.dialSteadyFiles(s)
	if err != nil {
		return nil, err
	}
	return p.measure(s, o, "set", 64, 16, millionSpans*o.duration)
}

// steadyCalls starts sets and gets in turn, at a fixed rate, until during returns. The time of a
// call counts from when it was due.
func steadyCalls(s system, o *options, during func() error) (figures, error) {
	cs, err := dialAll(s, 16)
	if err != nil {
		return nil, err
	}
	defer closeAll(cs)
	p, err := o.loadSteadyFiles(cs[0])
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex // guards times
	times := newHistogram()
	g, ctx := errgroup.WithContext(context.Background())
	call := func(i int, due time.Time) (err error) {
		c := cs[i/2%len(cs)]
		key := p.paths[i*7919%len(p.paths)] // scattered
		if i%2 == 0 {
			err = c.set(ctx, key, nextValue(p.size))
		} else {
			err = c.get(ctx, key)
		}
		mu.Lock()
		defer mu.Unlock()
		if i >= 2*len(cs) { // some clients connect in their first call
			times.add(time.Since(due))
		}
		return err
	}
	running, stop := context.WithCancel(ctx)
	g.Go(func() error {
		defer stop()
		return during()
	})
	start := time.Now()
	for i := 0; running.Err() == nil; i++ {
		due := start.Add(time.Duration(i) * time.Second / steadyRate)
		time.Sleep(time.Until(due))
		g.Go(func() error { return call(i, due) })
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	f := latencies(times)
	f["length s"] = time.Since(start).Seconds()
	return f, nil
}

func steadyAlone(s system, o *options) (figures, error) {
	return steadyCalls(s, o, func() error {
		time.Sleep(steadySpans * o.duration)
		return nil
	})
}

func steadyWithBackup(s system, o *options) (figures, error) {
	return steadyCalls(s, o, func() error { return s.(backupSystem).save(o.bin, filepath.Join(o.dir, "backup")) })
}

// remoteReads measures the median time of a get at the leader, and at a follower.
func remoteReads(s system, _ *options) (figures, error) {
	leader, err := awaitLeader(s)
	if err != nil {
		return nil, err
	}
	f := figures{}
	for i, name := range []string{"leader ms", "follower ms"} {
		c, err := s.(raftSystem).dialOnly((leader + i) % len(s.nodes()))
		if err != nil {
			return nil, err
		}
		median, err := medianGet(c)
		c.close()
		if err != nil {
			return nil, err
		}
		f[name] = ms(median)
	}
	return f, nil
}

func medianGet(c conn) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	if err := c.set(ctx, "/remote", nil); err != nil {
		return 0, err
	}
	var times []time.Duration
	for range remoteGets {
		start := time.Now()
		if err := c.get(ctx, "/remote"); err != nil {
			return 0, err
		}
		times = append(times, time.Since(start))
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}
