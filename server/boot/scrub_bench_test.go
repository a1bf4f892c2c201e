package boot

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/store"
)

// The load of BenchmarkScrub. Each caller alternates between a write and a read.
const (
	benchFiles   = 1_000_000
	benchValue   = 256
	benchCallers = 8
	benchPause   = 4 * time.Millisecond
)

func benchPath(i int) string { return fmt.Sprintf("/bench/%d/%d", i/1000, i%1000) }

// BenchmarkScrub compares the slowest calls at a node with a million files during a scrub, and
// during the same time without one. The two take turns, once for each iteration. At the end,
// it measures one repair.
func BenchmarkScrub(b *testing.B) {
	n, err := Start(Config{DataDir: b.TempDir(), Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "false"})
	if err != nil {
		b.Fatal(err)
	}
	defer n.Stop(context.Background())
	fillForBench(b, n)
	db, err := client.Open(b.Context(), n.Addr())
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close()

	var with, without []time.Duration
	var scrubs time.Duration
	for b.Loop() {
		calls, took := callDuring(b, db, func() error { return n.scrub(b.Context()) })
		with = append(with, calls...)
		scrubs += took
		calls, _ = callDuring(b, db, func() error { time.Sleep(took); return nil })
		without = append(without, calls...)
		b.Logf("slowest call so far: %v with a scrub, %v without", slices.Max(with), slices.Max(without))
	}
	repair, took := callDuring(b, db, func() error {
		_, err := n.rewriteFiles(b.Context(), b.Context())
		return err
	})
	b.ReportMetric(scrubs.Seconds()/float64(b.N), "s/scrub")
	b.ReportMetric(took.Seconds(), "s/repair")
	b.ReportMetric(float64(n.db.Size()+n.wal.Size())/1e6, "MB-after-repair")
	for name, calls := range map[string][]time.Duration{"scrub": with, "none": without, "repair": repair} {
		slices.Sort(calls)
		for label, share := range map[string]float64{"p50": 0.5, "p99": 0.99, "p99.9": 0.999, "max": 1} {
			b.ReportMetric(calls[int(share*float64(len(calls)-1))].Seconds()*1000, name+"-"+label+"-ms")
		}
	}
}

// fillForBench writes benchFiles files, and a checkpoint.
func fillForBench(b *testing.B, n *Node) {
	err := n.Ready(b.Context())
	value := make([]byte, benchValue)
	for i := 0; i < benchFiles && err == nil; {
		c := &store.Command{Kind: store.Write}
		for ; len(c.Ops) < 125; i++ {
			c.Ops = append(c.Ops, store.Op{Path: benchPath(i), Value: value})
		}
		err = n.propose(c)
	}
	if err == nil {
		_, err = n.consensus.CheckpointNow(b.Context())
	}
	if err != nil {
		b.Fatal(err)
	}
}

// callDuring returns the durations of the calls that were made while work ran, and that of work.
func callDuring(b *testing.B, db *client.Client, work func() error) (calls []time.Duration, took time.Duration) {
	running, stop := context.WithCancel(b.Context())
	var own [benchCallers][]time.Duration
	var group sync.WaitGroup
	for i := range own {
		group.Go(func() {
			for write := true; running.Err() == nil; write = !write {
				var err error
				path := benchPath(rand.N(benchFiles))
				begin := time.Now()
				if write {
					_, err = db.Set(b.Context(), path, make([]byte, benchValue))
				} else {
					_, err = db.Get(b.Context(), path)
				}
				own[i] = append(own[i], time.Since(begin))
				if err != nil {
					b.Error(err)
					return
				}
				time.Sleep(benchPause)
			}
		})
	}
	begin := time.Now()
	if err := work(); err != nil {
		b.Error(err)
	}
	took = time.Since(begin)
	stop()
	group.Wait()
	return slices.Concat(own[:]...), took
}
