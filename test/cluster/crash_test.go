package cluster_test

import (
	"math/rand"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/test/need"
)

// sleepRandom sleeps for a random time, so that a crash hits a node at any point in
// its work.
func sleepRandom(r *rand.Rand, most time.Duration) { time.Sleep(time.Duration(r.Int63n(int64(most)))) }

// TestCrashDuringSnapshot repeatedly kills a follower while it receives and
// installs a snapshot.
func TestCrashDuringSnapshot(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	r := cluster.Rand(t)
	c := start(t, cluster.Options{CheckpointBytes: 1 << 20, History: 1000})
	cl := c.Client()
	slow := c.Others(c.Leader())[0]
	slow.Kill()
	fill(t, cl, "/fill", 32<<10, 500, outrun)
	for range cluster.Scale(6, 40) {
		slow.Start()
		sleepRandom(r, 400*time.Millisecond)
		slow.Kill()
		fill(t, cl, "/fill", 32<<10, 500, 2<<20)
	}
	slow.Restart()
	c.WaitEqual(cluster.StartLimit)
	local := c.ClientAt(slow)
	for _, e := range filesOf(c, cl, "/fill/*") {
		mustGet(t, local, e.Path, e.Value, client.Local())
	}
}
