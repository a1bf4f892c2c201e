package lockqueue

import (
	"testing"

	"github.com/doozer-store/doozer/store"
)

// The package copies a limit of the store, so that programs need not link package store.
func TestBatchFillsTransaction(t *testing.T) {
	const files = maxRemoved + 1 // and the session's file
	if limit := min(store.MaxConds, store.MaxOps); files != limit {
		t.Errorf("a batch names %d files, but a transaction takes %d", files, limit)
	}
}
