package matrix

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// holeOutage is the bound that docs/reference/operation.md states for links that drop large packets.
const holeOutage = 10 * time.Second

// TestBlackHoles checks that each node with working links to a majority completes large
// writes. The holes are on one link of the leader or of a follower, or on all its links.
func TestBlackHoles(t *testing.T) {
	need.Slow(t)
	for _, o := range []doozertest.Options{{Nodes: 3}, {Nodes: 3, Keys: true}, {Nodes: 5}, {Nodes: 5, Keys: true}} {
		for _, role := range []string{"leader", "follower"} {
			for _, links := range []int{1, o.Nodes - 1} {
				t.Run(fmt.Sprintf("%d nodes, keys %v/%d links of the %s", o.Nodes, o.Keys, links, role), func(t *testing.T) {
					if o.Nodes > 3 || o.Keys {
						need.Tier(t, need.Long)
					}
					doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) {
						testHoles(&world{t: t, c: c, db: c.Client(), ctx: t.Context()}, role, links)
					})
				})
			}
		}
	}
}

func testHoles(w *world, role string, links int) {
	n := w.nodeWith(role)
	serving := w.c.Nodes()
	others := w.others(n)
	for _, other := range others[:links] {
		w.c.BlackHole(n, other)
	}
	if links == len(others) {
		serving = others
	}
	ctx, cancel := context.WithTimeout(w.ctx, holeOutage)
	defer cancel()
	var writers sync.WaitGroup
	for _, at := range w.c.Nodes() {
		db := w.openAs(w.c.KeyFile(), true, at)
		writers.Go(func() {
			_, err := db.Set(ctx, "/"+at.Name(), make([]byte, 4096))
			if err != nil && slices.Contains(serving, at) {
				w.t.Errorf("a write at %s: %v", at.Name(), err)
			}
		})
	}
	writers.Wait()
}
