package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// A failover creates files, but a full store accepts only writes that don't grow it. So each agent
// keeps a spare file, and shrinks it in the same transaction. The sizes are in bytes. The store
// counts each file as at least 1 KiB, so most files take one spareStep, and a failover takes about
// three.
const (
	spareStep = 1 << 10
	spareSize = 16 * spareStep
)

// txn changes files of the store, even if it is full.
func (e *env) txn(ctx context.Context, t client.Txn) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	st := e.cfg.Store
	path := e.paths.Spare(e.cfg.Name)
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

// ErrStoreReplaced means that the addresses of the store now belong to another
// cluster. A client never switches to another cluster, so the store must be opened
// again.
var ErrStoreReplaced = client.ErrReplaced

const (
	// replacedEvery is the interval at which an agent without contact to the store
	// checks whether the store was replaced.
	replacedEvery = time.Second
	// goneAfter is the time after which the unreachable nodes count as gone if a node of
	// another cluster responds. A new cluster may have fewer nodes, or use other addresses.
	// The client would wait for them forever, and the group would have no failover.
	goneAfter = 30 * time.Second
)

// awaitReplacement checks the store while the view is outdated. It returns
// ErrStoreReplaced once the store was replaced, or nil when ctx is done.
func (e *env) awaitReplacement(ctx context.Context) error {
	var since time.Time // since when a node of another cluster has responded
	for sleep.For(ctx, replacedEvery) == nil {
		var err error
		if !e.f.View().Fresh {
			call, cancel := context.WithTimeout(ctx, callLimit)
			_, err = e.cfg.Store.Get(call, e.paths.Conf())
			cancel()
		}
		switch {
		case errors.Is(err, ErrStoreReplaced):
			return err
		case !errors.Is(err, client.ErrWrongCluster):
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) >= goneAfter:
			return fmt.Errorf("%w: %v", ErrStoreReplaced, err)
		}
	}
	return nil
}
