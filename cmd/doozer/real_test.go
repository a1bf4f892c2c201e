package main

import (
	"os"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// The tests in real_*_test.go run the verbs against real doozerd processes, and use
// only what users can see.

// late is the maximum delay of a verb after its --timeout on a busy machine.
// TestMinority checks the exact time.
const late = 30 * time.Second

// buildServer returns the path of doozerd, and puts the test into the second tier.
func buildServer(t *testing.T) string {
	t.Helper()
	need.NoRace(t, "most of its code runs in other processes")
	return programs.Doozerd(t)
}

// startReal starts n nodes with additional flags, and waits until they are ready.
func startReal(t *testing.T, n int, flags ...string) *cluster.Cluster {
	t.Helper()
	return cluster.Start(t, cluster.Options{Binary: buildServer(t), Nodes: n, Args: flags})
}

// startKeyed starts n nodes with keys. It returns the cluster and the admin's key.
func startKeyed(t *testing.T, n int) (*cluster.Cluster, string) {
	t.Helper()
	c := cluster.Start(t, cluster.Options{Binary: buildServer(t), Nodes: n, Keys: true})
	return c, c.KeyFile()
}

// until is cluster.Eventually with a limit that only a hang exceeds.
func until(c *cluster.Cluster, what string, ok func() (bool, string)) {
	c.TB().Helper()
	cluster.Eventually(c.TB(), clitest.Patience, what, ok)
}

// pause suspends the only node, and waits until it no longer responds.
func pause(c *cluster.Cluster) {
	c.Node("a").Pause()
	until(c, "the node is silent", func() (bool, string) {
		code, body := c.Node("a").Web("/healthz")
		return code == 0, body
	})
}

func killAll(c *cluster.Cluster) {
	for _, n := range c.Nodes() {
		n.Kill()
	}
}

// startOn moves dir to the place of a stopped node's data, and starts the node.
func startOn(t *testing.T, n *cluster.Node, dir string) {
	t.Helper()
	n.Wipe()
	if err := os.Rename(dir, n.DataDir()); err != nil {
		t.Fatal(err)
	}
	n.Restart()
}
