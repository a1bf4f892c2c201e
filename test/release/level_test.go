package release

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/ctl"
)

// raiseLevel raises the level of a cluster as soon as all its nodes have published theirs.
func raiseLevel(t *testing.T, uri string, now programs) {
	t.Helper()
	cluster.Eventually(t, cluster.RecoverLimit, "the level rises", func() (bool, string) {
		got := play(t, uri, now, "doozer cluster level 4 2>&1")
		return got.status == 0, got.output
	})
}

// TestOlderProgramsAtLevel3 checks what the programs of the last release without level 3 can do
// before and after the level is raised.
func TestOlderProgramsAtLevel3(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return
	}
	release := filepath.Join(home(), "dc893739")
	if !isBuilt(release) {
		need.Tier(t, need.Long)
	}
	now := buildCurrent(t)
	old := buildIn(t, source(t, release))
	c := reopen(t, release, now.doozerd)
	cl := c.Client()
	var large client.Txn
	for i := range 10_000 {
		large.Do = append(large.Do, client.SetOp(fmt.Sprint("/many/", i), []byte("1")))
	}
	for _, txn := range []client.Txn{large, {If: []client.Cond{client.DirUnchanged("/many", 1)}}} {
		if _, err := cl.Txn(testContext(t), txn); err == nil || !strings.Contains(err.Error(), "doozer cluster level 3") {
			t.Errorf("a new request at level 2: %v, want the command that raises the level", err)
		}
	}
	n := c.Node("c")
	for _, p := range []programs{old, now} {
		stop(t, n)
		n.Use(p.doozerd)
		n.Restart()
		useCluster(t, c, p)
		c.WaitEqual(cluster.RecoverLimit)
	}

	dir := t.TempDir()
	archive := filepath.Join(dir, "archive")
	archiver, err := cluster.StartProcess(filepath.Join(dir, "log"), old.doozer, "-a", c.URI(), "archive", archive)
	if err != nil {
		t.Fatal(err)
	}
	defer archiver.Kill()
	waitArchived(t, now, archive, 1)

	// A node may be ready before it has published its level.
	cluster.Eventually(t, cluster.RecoverLimit, "the node speaks level 4", func() (bool, string) {
		id := c.Status()[n.Name].ID
		f, err := cl.Get(testContext(t), ctl.Path(id, ctl.SpeaksField))
		return string(f.Value) == "4", fmt.Sprintf("%q, %v", f.Value, err)
	})
	stop(t, n)
	raiseLevel(t, c.URI(), now)
	rev, err := cl.Txn(testContext(t), large)
	if err != nil {
		t.Fatalf("a large transaction at level 3: %v", err)
	}
	waitArchived(t, now, archive, rev)
	_, restored := restore(t, now, archive, "--copy")
	for _, uri := range []string{c.URI(), restored} {
		if got := play(t, uri, old, "doozer log '/many/*' | grep -c set"); got.output != "10000\n" {
			t.Errorf("the released doozer lists %q changes at %s, want 10000", got.output, uri)
		}
	}

	log := filepath.Join(dir, "old")
	returned, err := cluster.StartProcess(log, old.doozerd, n.Args()...)
	if err != nil {
		t.Fatal(err)
	}
	defer returned.Kill()
	cluster.Eventually(t, cluster.RecoverLimit, "the old node exits", func() (bool, string) {
		return !returned.Running(), cluster.Tail(log, 5)
	})
	if text, _ := os.ReadFile(log); !strings.Contains(string(text), "use a newer doozerd") {
		t.Errorf("the old node exited without the advice to upgrade:\n%s", text)
	}
	n.Restart()
	c.WaitEqual(cluster.RecoverLimit)
}
