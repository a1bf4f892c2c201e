package main

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
)

// smallValue is the size of the values in growStore, in bytes.
const smallValue = 16

// growStore measures a node with n small files: its memory, a backup, a restart, and
// a second node that joins while clients write.
func growStore(ctx context.Context, d *doozer, c *client.Client, o *options, n int) (figures, error) {
	if err := fillByDirectory(ctx, c, o, n, smallValue); err != nil {
		return nil, err
	}
	o.progress.note("restart")
	f := figures{}
	node := d.nodes()[0]
	node.Kill()
	start := time.Now()
	if err := restart(d, 0); err != nil {
		return nil, err
	}
	f["restart s"] = time.Since(start).Seconds()
	mem, err := usedMemory(d)
	if err != nil {
		return nil, err
	}
	f["memory MB"] = float64(mem) / 1e6

	o.progress.note("backup")
	dir := filepath.Dir(node.dir)
	if err := d.command(dir, "doozer", "version"); err != nil { // builds the program
		return nil, err
	}
	file := filepath.Join(dir, "backup")
	start = time.Now()
	if err := d.save(dir, file); err != nil {
		return nil, err
	}
	f["backup s"] = time.Since(start).Seconds()
	if err := os.Remove(file); err != nil {
		return nil, err
	}

	o.progress.note("a node joins")
	return f, joinWhileWriting(ctx, d, c, n, f)
}

// fillByDirectory writes n files of size bytes, one directory in each transaction.
func fillByDirectory(ctx context.Context, c *client.Client, o *options, n, size int) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(16)
	value := make([]byte, size)
	for first := 0; first < n && ctx.Err() == nil; first += dirKeys {
		o.progress.note("%d of %d files", first, n)
		g.Go(func() error {
			var t client.Txn
			for i := first; i < min(first+dirKeys, n); i++ {
				t.Do = append(t.Do, client.SetOp(keyPath("/small", i), value))
			}
			ctx, cancel := context.WithTimeout(ctx, callLimit)
			defer cancel()
			_, err := c.Txn(ctx, t)
			return err
		})
	}
	return g.Wait()
}

// Each of joinWriters callers writes once every joinPause while a node joins.
const joinWriters, joinPause = 10, 10 * time.Millisecond

// joinWhileWriting adds a node while callers rewrite the n files, and adds the
// figures to f. It fails if a write does.
func joinWhileWriting(ctx context.Context, d *doozer, c *client.Client, n int, f figures) error {
	var g errgroup.Group
	var joined atomic.Bool
	var writes, longest atomic.Int64
	value := make([]byte, smallValue)
	for range joinWriters {
		g.Go(func() error {
			tick := time.NewTicker(joinPause)
			defer tick.Stop()
			for ; !joined.Load(); <-tick.C {
				const stride = 7919 // a prime, which spreads the writes over the directories
				start := time.Now()
				if _, err := c.Set(ctx, keyPath("/small", int(writes.Add(1))*stride%n), value); err != nil {
					return err
				}
				storeMax(&longest, int64(time.Since(start)))
			}
			return nil
		})
	}
	start := time.Now()
	g.Go(func() error {
		defer joined.Store(true)
		return d.join()
	})
	err := g.Wait()
	f["join s"] = time.Since(start).Seconds()
	f["join: writes meanwhile"] = float64(writes.Load())
	f["join: slowest write s"] = time.Duration(longest.Load()).Seconds()
	return err
}
