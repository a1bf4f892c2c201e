package release

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/store"
)

// TestUpgrade starts the programs of this tree on the data of each release.
func TestUpgrade(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return
	}
	now := buildCurrent(t)
	// This one compiles a release, so it runs alone.
	t.Run(previousRelease+"/one by one", func(t *testing.T) {
		upgradeOneByOne(t, filepath.Join(home(), previousRelease), now)
	})
	for _, release := range Releases(t) {
		t.Run(filepath.Base(release)+"/at once", func(t *testing.T) {
			t.Parallel()
			upgradeAllAtOnce(t, release, now)
		})
	}
}

// upgradeAllAtOnce stops all nodes, replaces the program, and starts all nodes.
func upgradeAllAtOnce(t *testing.T, release string, now programs) {
	was := saved(t, release)
	c := reopenAndCompare(t, release, now, was)
	cl := c.Client()
	was = was.withoutSessions()
	replay(t, release, c, now)
	Keep(t, "http.txt", pages(t, c))
	wantLevel4(t, cl)

	written := writeThroughEach(t, c, "after")
	stop(t, c.Node("b"))
	c.Node("b").Restart()
	compare(t, "one node started again", was, cl)
	Keep(t, "metrics.txt", metrics(t, c))
	for _, n := range c.Nodes() {
		stop(t, n)
	}
	for _, n := range c.Nodes() {
		n.Start()
	}
	for _, n := range c.Nodes() {
		n.WaitReady()
	}
	compare(t, "all nodes started again", was, cl)
	readBack(t, cl, written)
	c.WaitEqual(testbed.RecoverLimit)
}

// opening lets one cluster start at a time. Its contents must be read before the leader sweeps
// the recorded sessions, which it begins to do after ten seconds.
var opening sync.Mutex

// reopenAndCompare starts a cluster on a release's data, and compares it with was, including
// the sessions.
func reopenAndCompare(t *testing.T, release string, now programs, was contents) *testbed.Cluster {
	opening.Lock()
	defer opening.Unlock()
	c := reopen(t, release, now.doozerd)
	compare(t, "opened by today's program", was, c.Client())
	return c
}

// upgradeOneByOne replaces the nodes one by one while clients use the cluster.
func upgradeOneByOne(t *testing.T, release string, now programs) {
	was := saved(t, release).withoutSessions()
	old := buildIn(t, source(t, release))
	c := reopen(t, release, old.doozerd)
	cl := c.Client()
	seen := watch(t, cl)
	written := writeThroughEach(t, c, "before")
	for _, n := range c.Nodes() {
		c.WaitMayStop()
		stop(t, n)
		n.Use(now.doozerd)
		n.Restart()
		written = append(written, writeThroughEach(t, c, n.Name)...)
		useCluster(t, c, old)
		useCluster(t, c, now)
		// WaitEqual fails if the trees of the nodes differ.
		c.WaitEqual(testbed.RecoverLimit)
	}
	compare(t, "all nodes upgraded", was, cl)
	readBack(t, cl, written)
	testbed.Eventually(t, testbed.RecoverLimit, "the watch has all writes", func() (bool, string) {
		events := seen()
		events = slices.DeleteFunc(events, func(path string) bool { return path == "/upgrade/shell" })
		return slices.Equal(events, written), fmt.Sprintf("written %v\nseen    %v", written, events)
	})
}

// useCluster runs a few verbs with the doozer of p.
func useCluster(t *testing.T, c *testbed.Cluster, p programs) {
	t.Helper()
	for _, line := range []string{
		"doozer set /upgrade/shell x",
		"doozer lock upgrade -- doozer set /upgrade/shell x",
		"doozer find '/**' --values",
		"doozer status",
	} {
		if got := play(t, c.URI(), p, line); got.status != 0 {
			t.Errorf("%s of %s: status %d\n%s", line, p.doozer, got.status, got.output)
		}
	}
}

func stop(t *testing.T, n *testbed.Node) {
	t.Helper()
	if status := n.Term(); status != 0 {
		t.Errorf("node %s exited with status %d", n.Name, status)
	}
}

// writeThroughEach writes a file through each node and reads it through every node.
// It returns the paths.
func writeThroughEach(t *testing.T, c *testbed.Cluster, stage string) []string {
	t.Helper()
	var paths []string
	for _, n := range c.Nodes() {
		path := fmt.Sprintf("/upgrade/%s/%s", stage, n.Name)
		if _, err := c.ClientOf(c.URI(n)).Set(testContext(t), path, []byte(path), client.IfMissing()); err != nil {
			t.Fatalf("%s, set by node %s: %v", path, n.Name, err)
		}
		paths = append(paths, path)
		for _, m := range c.Nodes() {
			f, err := c.ClientOf(c.URI(m), client.WithTargetFirst()).Get(testContext(t), path)
			if err != nil || string(f.Value) != path {
				t.Fatalf("%s, read by node %s: %q, %v", path, m.Name, f.Value, err)
			}
		}
	}
	return paths
}

func readBack(t *testing.T, cl *client.Client, paths []string) {
	t.Helper()
	for _, path := range paths {
		if f, err := cl.Get(testContext(t), path); err != nil || string(f.Value) != path {
			t.Errorf("get %s: %q, %v", path, f.Value, err)
		}
	}
}

// watch collects the paths of all changes below /upgrade until the test ends.
func watch(t *testing.T, cl *client.Client) (seen func() []string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	events := make(chan string, 1000)
	done := make(chan struct{})
	rev, err := cl.Rev(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(done)
		for e, err := range cl.Watch(ctx, "/upgrade/**", client.From(rev+1)) {
			if err != nil {
				if ctx.Err() == nil {
					t.Errorf("watch: %v", err)
				}
				return
			}
			events <- e.Path
		}
	}()
	t.Cleanup(func() { cancel(); <-done })
	var all []string
	return func() []string {
		for {
			select {
			case path := <-events:
				all = append(all, path)
			case <-time.After(10 * time.Millisecond):
				return slices.Clone(all)
			}
		}
	}
}

// wantLevel4 checks that the cluster has level 4.
func wantLevel4(t *testing.T, cl *client.Client) {
	t.Helper()
	if f, err := cl.Get(testContext(t), store.LevelFile); err != nil || string(f.Value) != "4" {
		t.Errorf("the level is %q, %v; want 4", f.Value, err)
	}
}
