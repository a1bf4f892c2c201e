package agent

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/doozer-store/doozer/client"
)

// A failover creates files, but a full store accepts only writes that don't grow it. So
// each agent keeps a spare file, and shrinks it in the same transaction. Most files count
// as one spareStep, and a failover takes about three.
const (
	spareStep = 1 << 10
	spareSize = 16 * spareStep
)

// txn changes files of the store, even if it is full.
func (e *env) txn(ctx context.Context, t client.Txn) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	st, path := e.cfg.Store, e.paths.Spare(e.cfg.Name)
	rev, err := st.Txn(ctx, t)
	if err == nil && !e.spareWhole.Load() {
		_, err := st.Txn(ctx, client.Txn{Do: []client.Op{client.SetOp(path, bytes.Repeat([]byte(" "), spareSize))}})
		e.spareWhole.Store(err == nil)
	}
	for take, ops := spareStep, slices.Clip(t.Do); errors.Is(err, client.ErrTooLarge); take += spareStep {
		e.spareWhole.Store(false)
		spare, failed := st.Get(ctx, path)
		keep := len(spare.Value) + len(spare.Message) - len(t.Message) - take
		if failed != nil || keep < 0 {
			break
		}
		t.Do = append(ops, client.SetOp(path, bytes.Repeat([]byte(" "), keep)))
		rev, err = st.Txn(ctx, t)
	}
	return rev, err
}
