package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/store"
)

// BenchmarkLargestTxn measures how long the largest transaction delays the calls of another
// client, and counts the elections that it causes.
func BenchmarkLargestTxn(b *testing.B) {
	c := testbed.Start(b, testbed.Options{Binary: programs.Doozerd(b)})
	leader := c.Leader()
	term := c.Status()[leader.Name].Term
	writer, other := c.Client(), c.Client()

	var txn client.Txn
	value := make([]byte, 84) // almost 8 MiB in all, with paths and the author
	for i := range store.MaxTxnParts {
		txn.Do = append(txn.Do, client.SetOp(fmt.Sprintf("/large/%05d", i), value))
	}

	ctx, stop := context.WithCancel(b.Context())
	slowest := make(chan time.Duration)
	go func() { slowest <- slowestSet(ctx, b, other) }()
	for b.Loop() {
		if _, err := writer.Txn(ctx, txn); err != nil {
			b.Error(err)
		}
	}
	c.Leader() // an election that has begun counts too
	stop()
	b.ReportMetric(float64((<-slowest).Milliseconds()), "ms-slowest-set")
	b.ReportMetric(float64(c.Status()[leader.Name].Term-term), "elections")
}

// slowestSet writes a file until ctx is done, and returns the longest time that a write took.
func slowestSet(ctx context.Context, b *testing.B, db *client.Client) time.Duration {
	var slowest time.Duration
	for ctx.Err() == nil {
		begun := time.Now()
		if _, err := db.Set(b.Context(), "/small", nil); err != nil {
			b.Error(err)
		}
		slowest = max(slowest, time.Since(begun))
	}
	return slowest
}
