package conformance

import (
	"context"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
)

// levels names the levels of a cluster during a test.
type levels string

const (
	level2 levels = "level 2"
	level3 levels = "level 3"
	level4 levels = "level 4"
	raised levels = "raised" // level 2 until the middle of the test, and then 4
)

var allLevels = []levels{raised, level4, level3, level2}

// options returns the options of a cluster at its first level.
func (l levels) options() doozertest.Options {
	first := map[levels]int{raised: 2, level2: 2, level3: 3, level4: 4}[l]
	return doozertest.Options{Nodes: 3, Etcd: true, Configure: func(cfg *boot.Config) { cfg.Level = first }}
}

// raise raises the level to 4. It may run on any goroutine.
func raise(t *testing.T, db *client.Client) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, err := db.WishMembers(ctx, client.MembersWish{Level: 4}); err != nil {
		t.Errorf("raising the level: %v", err)
	}
}
