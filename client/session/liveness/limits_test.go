package liveness

import (
	"testing"

	"github.com/doozer-store/doozer/store"
)

// The package copies a limit of the store, so that programs need not link package store.
func TestBatchFillsTransaction(t *testing.T) {
	const files = deleteBatchSize
	if limit := min(store.MaxConds, store.MaxOps); files != limit {
		t.Errorf("a batch names %d files, but a transaction takes %d", files, limit)
	}
}
