package boot

import (
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/datadir"
)

// awaitProbe waits until /readyz of a node succeeds.
func (c *testCluster) awaitProbe(name string) {
	c.t.Helper()
	poll.Retry(c.t, name+" is ready", func() error { return c.nodes[name].probeReady(c.t.Context()) })
}

// TestRollingRestartMeetsDamage stops each node as soon as the one before is ready, as
// Kubernetes does. All of them rejoin, so a probe that succeeds too early ends the majority for good.
func TestRollingRestartMeetsDamage(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		c.scrubbing(0, "a", "b", "c")
		c.fill()
		for _, name := range []string{"c", "b", "a"} {
			c.stop(name)
			c.harm(name, datadir.StateFile, flipBit)
			c.scrubbing(0, name)
			c.awaitProbe(name)
		}
		c.stop("b")
		c.wantPrecious("a")
	})
}

// A standby is ready, also if it replaces another standby.
func TestStandbyIsReady(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		for _, dir := range []string{"d", "d-new"} {
			c.startWith("d", c.joining("d", dir, c.nodes["a"].Addr()))
			c.ready()
			if err := c.nodes["d"].probeReady(t.Context()); err != nil {
				t.Errorf("%s: %v", dir, err)
			}
			c.stop("d")
			time.Sleep(time.Minute) // simulated time, in which the leader notices the silence
		}
	})
}
