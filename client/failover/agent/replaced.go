package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
)

// ErrStoreReplaced means that the addresses of the store now belong to another
// cluster. A client never switches to another cluster, so the store must be opened
// again.
var ErrStoreReplaced = errors.New("the store was replaced by another cluster")

const (
	// replacedEvery is the interval at which an agent without contact to the store
	// checks whether the store was replaced.
	replacedEvery = time.Second
	// replacedAfter is the time after which unreachable nodes of the old cluster
	// count as gone if a node of another cluster responds. Nodes that are not part
	// of the new cluster may stay unreachable forever.
	replacedAfter = 30 * time.Second
)

// awaitReplacement checks the store while the view is outdated. It returns
// ErrStoreReplaced, with the cause, once the store was replaced, or nil when ctx is
// done.
func (e *env) awaitReplacement(ctx context.Context) error {
	var since time.Time // when a node of another cluster first responded
	for wait.Sleep(ctx, replacedEvery); ctx.Err() == nil; wait.Sleep(ctx, replacedEvery) {
		var err error
		if !e.f.View().Fresh {
			call, cancel := context.WithTimeout(ctx, callLimit)
			_, err = e.cfg.Store.Get(call, e.paths.Conf())
			cancel()
		}
		switch {
		case !errors.Is(err, client.ErrWrongCluster):
			since = time.Time{}
			continue
		case since.IsZero():
			since = time.Now()
		}
		if !errors.Is(err, client.ErrUnreachable) || time.Since(since) >= replacedAfter {
			return fmt.Errorf("%w: %v", ErrStoreReplaced, err)
		}
	}
	return nil
}
