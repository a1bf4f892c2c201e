package release

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestOlderProgramsAtLevel4 checks what the programs of the last release without level 4 can do
// before and after the level is raised.
func TestOlderProgramsAtLevel4(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return
	}
	release := filepath.Join(home(), "474a2813")
	if !isBuilt(release) {
		need.Tier(t, need.Long)
	}
	now := buildCurrent(t)
	old := buildIn(t, source(t, release))
	c := reopen(t, release, now.doozerd)
	cl := c.Client()
	shell := func(p programs, line, want string) {
		t.Helper()
		if got := play(t, c.URI(), p, line+" 2>&1"); !strings.Contains(got.output, want) {
			t.Errorf("%s: status %d, %q, want %q", line, got.status, got.output, want)
		}
	}

	// At level 3, the old program takes over again.
	written := writeThroughEach(t, c, "new")
	for _, p := range []programs{old, now} {
		for _, n := range c.Nodes() {
			stop(t, n)
			n.Use(p.doozerd)
			n.Restart()
		}
		readBack(t, cl, written)
		shell(now, "doozer forget /upgrade", "run 'doozer cluster level 4'")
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
	raiseLevel(t, c.URI(), now)
	shell(now, "doozer forget /upgrade && echo done", "done")
	rev, err := cl.Set(testContext(t), "/upgrade/last", nil)
	if err != nil {
		t.Fatal(err)
	}
	waitArchived(t, now, archive, rev)

	// The archive has a backup of level 3, so the old program restores it at that level.
	want := valuesOf(read(t, cl, 0))
	for level, p := range map[int]programs{3: old, 4: now} {
		restored, addr := restore(t, p, archive, "--copy")
		if got := valuesOf(read(t, restored, 0)); !slices.Equal(got, want) {
			t.Errorf("restored at level %d: files differ: %s", level, difference(want, got))
		}
		shell(now, "doozer -a "+addr+" get /ctl/cluster/level", fmt.Sprint(level))
	}

	backup := filepath.Join(dir, "backup")
	shell(now, "doozer backup "+backup+" && echo done", "done")
	const newer = "it has format 7, but this program supports only formats up to 6"
	shell(old, "doozerd verify "+backup, newer)
	shell(old, fmt.Sprintf("doozerd restore --from %s --name a --data-dir %s/data", backup, dir), newer)

	n := c.Node("c")
	stop(t, n)
	log := filepath.Join(dir, "old")
	returned, err := cluster.StartProcess(log, old.doozerd, n.Args()...)
	if err != nil {
		t.Fatal(err)
	}
	defer returned.Kill()
	cluster.Eventually(t, cluster.RecoverLimit, "the old node exits", func() (bool, string) {
		return !returned.Running(), cluster.Tail(log, 5)
	})
	if text, _ := os.ReadFile(log); !strings.Contains(string(text), newer) {
		t.Errorf("the old node exited without naming the format:\n%s", text)
	}
	n.Restart()
	c.WaitEqual(cluster.RecoverLimit)
}
