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
	raised levels = "raised" // level 2 until the middle of the test
)

var allLevels = []levels{raised, level3, level2}

// options returns the options of a cluster at its first level.
func (l levels) options() doozertest.Options {
	o := doozertest.Options{Nodes: 3, Etcd: true}
	if l != level3 {
		o.Configure = func(cfg *boot.Config) { cfg.Level = 2 }
	}
	return o
}

// raise raises the level to 3. It may run on any goroutine.
func raise(t *testing.T, db *client.Client) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, err := db.WishMembers(ctx, client.MembersWish{Level: 3}); err != nil {
		t.Errorf("raising the level: %v", err)
	}
}
