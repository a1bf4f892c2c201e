package release

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/store"
)

// wantLevel4 checks that the cluster has level 4.
func wantLevel4(t *testing.T, cl *client.Client) {
	t.Helper()
	if f, err := cl.Get(testContext(t), store.LevelFile); err != nil || string(f.Value) != "4" {
		t.Errorf("the level is %q, %v; want 4", f.Value, err)
	}
}

// TestRaiseUnderOldLeader upgrades one follower of a cluster that runs the previous release on data
// of level 2 or 3. Its store and a directory have room for a few files, but not for their
// directories.
func TestRaiseUnderOldLeader(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return
	}
	now := buildCurrent(t)
	old := buildIn(t, source(t, filepath.Join(home(), previousRelease)))
	for _, release := range []string{"dc893739", "474a2813"} {
		t.Run(release, func(t *testing.T) {
			c := reopen(t, filepath.Join(home(), release), old.doozerd)
			cl := c.Client()
			set := func(cl *client.Client, path, value string) {
				t.Helper()
				if _, err := cl.Set(testContext(t), path, []byte(value)); err != nil {
					t.Fatal(err)
				}
			}
			limits, err := cl.DirLimits(testContext(t))
			if err != nil {
				t.Fatal(err)
			}
			set(cl, store.LimitsFile, fmt.Sprintf("/ %d\n/deep 60KiB\n", limits[0].Used+70<<10))

			leader := c.Leader()
			n := c.Node("a")
			if n == leader {
				n = c.Node("b")
			}
			stop(t, n) // it misses the files, and must catch up before it chooses the limits
			for i := range 50 {
				set(cl, fmt.Sprintf("/deep/%d/a/b/c", i), "")
			}
			was := read(t, cl, 0).withoutSessions()
			n.Use(now.doozerd)
			n.Restart()
			upgraded := c.ClientOf(c.URI(n), client.WithTargetFirst())
			wantLevel4(t, upgraded)
			set(upgraded, "/deep/more", "")
			compare(t, "raised", was, cl)
			c.WaitEqual(testbed.RecoverLimit)
			if c.Leader() != leader {
				t.Error("the leader has changed")
			}
		})
	}
}
