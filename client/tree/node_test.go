package tree_test

import (
	"cmp"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
)

func init() {
	tree.OnNode = func(t *testing.T, history int64, fn func(*testing.T, *client.Client)) {
		t.Helper()
		o := doozertest.Options{Configure: func(c *boot.Config) { c.History = cmp.Or(history, c.History) }}
		doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) { fn(t, c.Client()) })
	}
}
