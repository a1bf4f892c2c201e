package cluster_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// copies holds copies of data directories.
type copies struct {
	t   *testing.T
	dir string
}

func newCopies(t *testing.T) copies { return copies{t, t.TempDir()} }

// save copies the directory of a stopped node.
func (c copies) save(n *testbed.Node) {
	c.t.Helper()
	if err := os.CopyFS(filepath.Join(c.dir, n.Name), os.DirFS(n.DataDir())); err != nil {
		c.t.Fatal(err)
	}
}

// restore replaces the directory of a stopped node with its copy.
func (c copies) restore(n *testbed.Node) {
	c.t.Helper()
	n.Wipe()
	if err := os.CopyFS(n.DataDir(), os.DirFS(filepath.Join(c.dir, n.Name))); err != nil {
		c.t.Fatal(err)
	}
}

// setDurable writes a file. Then it writes more, until every node has stored on
// disk that the first write is committed.
func setDurable(t *testing.T, c *testbed.Cluster, path, value string) {
	t.Helper()
	cl := c.Client()
	mustSet(t, cl, path, value)
	for range 5 {
		c.WaitEqual(testbed.RecoverLimit) // a write succeeds without the slowest node
		mustSet(t, cl, "/more", value)
	}
	c.WaitEqual(testbed.RecoverLimit)
}

func startAll(c *testbed.Cluster) {
	for _, n := range c.Nodes() {
		n.Start()
	}
	for _, n := range c.Nodes() {
		n.WaitReady()
	}
}

func stopAll(c *testbed.Cluster) {
	for _, n := range c.Nodes() {
		n.Term()
	}
}

// killAll kills all nodes at the same time.
func killAll(c *testbed.Cluster) {
	for _, n := range c.Nodes() {
		n.Signal(syscall.SIGKILL)
	}
	for _, n := range c.Nodes() {
		<-n.Ended()
	}
}

// awaitLine waits until a node has logged a line that contains all words.
func awaitLine(t *testing.T, n *testbed.Node, words ...string) {
	t.Helper()
	testbed.Eventually(t, testbed.StartLimit, "node "+n.Name+" logs "+strings.Join(words, ", "), func() (bool, string) {
	lines:
		for line := range strings.Lines(n.Output()) {
			for _, w := range words {
				if !strings.Contains(line, w) {
					continue lines
				}
			}
			return true, ""
		}
		return false, n.Tail(5)
	})
}

// TestFounding checks that a cluster starts only when all of its first members are
// running, and that the nodes report the missing members.
func TestFounding(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	c := start(t, testbed.Options{NoStart: true})
	a, b, last := c.Node("a"), c.Node("b"), c.Node("c")
	a.Start()
	b.Start()
	for _, n := range []*testbed.Node{a, b} {
		awaitLine(t, n, "waiting for the first members", "c at "+last.PeerListen())
		if code, body := n.Web("/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(body, "missing: c at") {
			t.Errorf("node %s: %d %s", n.Name, code, body)
		}
	}
	a.Kill() // while the cluster is being founded
	last.Start()
	a.Restart()
	b.WaitReady()
	last.WaitReady()
	mustSet(t, c.Client(), "/x", "1")
}

// TestOldCopy checks that a node with an older copy of its data directory is
// rejected, also when it starts again. The other nodes recognize the copy because
// it lacks later starts of the node.
func TestOldCopy(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	c := start(t, testbed.Options{})
	n := c.Others(c.Leader())[0]
	old := newCopies(t)
	n.Term()
	old.save(n)
	n.Restart()
	mustSet(t, c.Client(), "/x", "1")
	n.Kill()
	newest := newCopies(t)
	newest.save(n)
	old.restore(n)
	for _, words := range []string{"an older copy of its data directory", "can't be used any more"} {
		n.Start()
		if status := n.ExitStatus(); status != refusedStatus || !strings.Contains(n.Output(), words) {
			t.Errorf("it exited with status %d, want %q:\n%s", status, words, n.Tail(3))
		}
	}
	trouble := troubleOf(c, n)
	if !strings.Contains(trouble, "older copy") {
		t.Errorf("the other nodes report %q", trouble)
	}
	newest.restore(n)
	n.Restart()
	mustSet(t, c.Client(), "/y", "1")
	c.WaitEqual(testbed.RecoverLimit)
}

// TestRestoreOfAll checks that copies of all directories, made while all nodes were
// stopped, restore that state. This works several times, and later writes are
// durable.
func TestRestoreOfAll(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	c := start(t, testbed.Options{})
	mustSet(t, c.Client(), "/x", "kept")
	stopAll(c)
	backup := newCopies(t)
	for _, n := range c.Nodes() {
		backup.save(n)
	}
	startAll(c)
	for _, life := range []string{"first", "second"} {
		mustSet(t, c.Client(), "/x", "lost")
		stopAll(c)
		startAll(c)
		stopAll(c)
		for _, n := range c.Nodes() {
			backup.restore(n)
		}
		startAll(c)
		mustGet(t, c.Client(), "/x", "kept")
		mustSet(t, c.Client(), "/after", life)
		stopAll(c)
		startAll(c)
		mustGet(t, c.Client(), "/after", life)
	}
	c.WaitEqual(testbed.RecoverLimit)
}

// TestCopiesOfSeveralMoments checks that copies made one after another are not a
// valid backup. After they are restored, nodes must refuse to start before they
// write anything.
func TestCopiesOfSeveralMoments(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	c := start(t, testbed.Options{})
	backup := newCopies(t)
	for i, n := range c.Nodes() {
		setDurable(t, c, "/x", strings.Repeat("x", i))
		n.Term()
		backup.save(n)
		n.Restart()
	}
	stopAll(c)
	for _, n := range c.Nodes() {
		backup.restore(n)
	}
	for _, n := range c.Nodes() {
		n.Start()
	}
	newest := c.Nodes()[len(c.Nodes())-1]
	for _, n := range c.Others(newest) {
		if status := n.ExitStatus(); status != refusedStatus || !strings.Contains(n.Output(), "from copies made while all were stopped") {
			t.Errorf("node %s exited with status %d:\n%s", n.Name, status, n.Tail(3))
		}
	}
	mustGet(t, c.ClientAt(newest), "/x", "xx", client.Local())
}

// TestForeignDirectory checks that a node with the directory of another cluster
// exits, and that both clusters still work.
func TestForeignDirectory(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	c, other := start(t, testbed.Options{}), start(t, testbed.Options{})
	mustSet(t, c.Client(), "/x", "ours")
	mustSet(t, other.Client(), "/x", "theirs")
	stopAll(c)
	stopAll(other)
	foreign := newCopies(t)
	foreign.save(other.Node("b"))
	b := c.Node("b")
	b.SetAside()
	foreign.restore(b)
	for _, n := range c.Nodes() {
		n.Start()
	}
	for _, n := range c.Others(b) {
		n.WaitReady()
	}
	if status := b.ExitStatus(); status != refusedStatus || !strings.Contains(b.Output(), "belongs to cluster") {
		t.Errorf("the foreign node exited with status %d:\n%s", status, b.Tail(3))
	}
	mustGet(t, c.Client(), "/x", "ours")
	b.PutBack()
	b.Restart()
	mustSet(t, c.Client(), "/y", "1")
	startAll(other)
	mustGet(t, other.Client(), "/x", "theirs")
}

// TestEntriesThatTheLeaderLacks restores two nodes to a state before a write that
// all three nodes had stored. Their directories have the format of the first
// version, which has no record of earlier starts. The third node must not append
// the new timeline to its own.
func TestEntriesThatTheLeaderLacks(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	c := start(t, testbed.Options{})
	killAll(c)
	a, b, kept := c.Node("a"), c.Node("b"), c.Node("c")
	old := newCopies(t)
	old.save(a)
	old.save(b)
	startAll(c)
	setDurable(t, c, "/x", "1")
	killAll(c)
	old.restore(a)
	old.restore(b)
	for _, n := range c.Nodes() {
		for _, name := range []string{"past.json", "spare.json"} {
			if err := os.RemoveAll(filepath.Join(n.DataDir(), name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	for range 4 { // reach terms that the third node has not seen
		a.Start()
		b.Start()
		a.WaitReady()
		b.WaitReady()
		a.Kill()
		b.Kill()
	}
	a.Start()
	b.Restart()
	setDurable(t, c, "/y", "1")
	for _, words := range []string{"lost log entries that this node has", "can't be used any more"} {
		kept.Start()
		if status := kept.ExitStatus(); status != refusedStatus || !strings.Contains(kept.Output(), words) {
			t.Errorf("it exited with status %d, want %q:\n%s", status, words, kept.Tail(3))
		}
	}
	if trouble := troubleOf(c, kept); !strings.Contains(trouble, "lost log entries") {
		t.Errorf("the other nodes report %q", trouble)
	}
	mustGet(t, c.Client(), "/y", "1")
}

// troubleOf returns the problems of n that the other nodes report.
func troubleOf(c *testbed.Cluster, n *testbed.Node) (trouble string) {
	for _, s := range c.Status() {
		for _, m := range s.Members {
			if m.Name == n.Name {
				trouble += m.Trouble
			}
		}
	}
	return trouble
}
