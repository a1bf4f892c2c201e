package tree

import (
	"context"
	"fmt"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/store"
)

// TestPredictedSize moves files to other directories in batches. The batchChecker must predict
// the size that the store then reports.
func TestPredictedSize(t *testing.T) {
	onNode(t, func(t *testing.T, db *client.Client) {
		write(t, db, store.LimitsFile, "/d 1MiB\n")
		write(t, db, "/d/old/7/stays", "")
		for i := range 100 {
			write(t, db, fmt.Sprintf("/d/old/%d/%d", i/2, i), "")
		}
		move := changeSource(func(ctx context.Context, b *batch) error {
			for i := range 100 {
				from, to := fmt.Sprintf("/d/old/%d/%d", i/2, i), fmt.Sprintf("/d/new/%d/deep/%d", i/3, i)
				conds := []client.Cond{b.expect(from, &client.File{Rev: 1 << 62}), b.expect(to, nil)}
				if err := b.add(ctx, conds, client.DelOp(from), client.SetOp(to, nil)); err != nil {
					return err
				}
			}
			return nil
		})
		c := newBatchChecker(db)
		send := func(ctx context.Context, t client.Txn) (int64, error) { return 0, c.check(ctx, t) }
		for _, b := range []*batch{{send: send, sizes: c.sizes}, newBatch(db, Operation{})} {
			b.batchLimit = 20 << 10
			if err := move.fill(t.Context(), b); err != nil {
				t.Fatal(err)
			}
		}
		limits, err := db.DirLimits(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range limits {
			if predicted := c.limits[l.Dir].now; l.Dir == "/d" && predicted != l.Used {
				t.Errorf("%s has %d bytes, predicted %d", l.Dir, l.Used, predicted)
			}
		}
	})
}
