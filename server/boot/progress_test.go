package boot

import (
	"testing"

	"github.com/doozer-store/doozer/server/ctl"
)

// TestSnapshotProgress checks that a new node counts the bytes of its snapshot. It
// joins a restored node, whose log lacks the earlier changes.
func TestSnapshotProgress(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		restored := c.restored(t, "a")[0]
		c.stop("a", "b", "c")
		c.startWith("a", restored)
		c.startWith("d", c.joining("d", "d", c.nodes["a"].Addr()))
		c.role("d", int(c.nodes["d"].id.ID), ctl.Standby)
		if c.nodes["d"].snapshotBytes.Load() == 0 {
			t.Error("the new node has not counted the bytes of its snapshot")
		}
	})
}
