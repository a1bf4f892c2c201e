package boot

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/restore"
)

// restored creates data directories from one backup of c, one per name, and returns
// the configurations of their nodes. The nodes use the addresses that the backup
// has.
func (c *testCluster) restored(t *testing.T, names ...string) []Config {
	t.Helper()
	file := filepath.Join(t.TempDir(), "backup")
	c.saveBackup(c.nodes["a"], file)
	var out []Config
	for _, name := range names {
		cfg := c.config(name)
		cfg.Listen = c.nodes[name].Addr()
		cfg.DataDir = filepath.Join(t.TempDir(), "new")
		if _, err := restore.FromBackup(t.Context(), restore.Options{From: file, DataDir: cfg.DataDir, Name: name}); err != nil {
			t.Fatal(err)
		}
		out = append(out, cfg)
	}
	return out
}

// TestRestoreEverywhere restores a backup on all machines and starts the nodes at
// the same time. One of them serves. The others give up for good.
func TestRestoreEverywhere(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		configs := c.restored(t, "a", "b", "c")
		c.stop("a", "b", "c")
		nodes := make([]*Node, len(configs))
		errs := make([]error, len(configs))
		var wg sync.WaitGroup
		for i := range configs {
			wg.Go(func() { nodes[i], errs[i] = Start(configs[i]) })
		}
		wg.Wait()
		serving := 0
		for i, n := range nodes {
			if n != nil {
				c.nodes[fmt.Sprint("new", i)] = n
				serving++
			}
		}
		for i, n := range nodes {
			// The errors of the other nodes name the node that serves.
			for _, serves := range nodes {
				if n == nil && serves != nil && (!errors.Is(errs[i], ErrRemoved) || !strings.Contains(errs[i].Error(), "--join "+serves.Addr())) {
					t.Errorf("node %d: %v", i, errs[i])
				}
			}
		}
		if serving != 1 {
			t.Fatalf("%d nodes serve: %v", serving, errs)
		}
		// Without the node that serves, the others still refuse to start.
		for i, n := range nodes {
			if n != nil {
				c.stop(fmt.Sprint("new", i))
			}
		}
		for i, n := range nodes {
			if n != nil {
				continue
			}
			if err := c.refusal(configs[i]); !errors.Is(err, ErrRemoved) {
				t.Errorf("node %d started again: %v", i, err)
			}
		}
	})
}

// TestRestoreBesideOldNodes starts a restored node while the old majority runs, and
// again when the majority is stopped. Afterwards the old nodes must not serve any
// more.
func TestRestoreBesideOldNodes(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		old := map[string]Config{}
		for _, name := range []string{"a", "b", "c"} {
			old[name] = c.config(name)
			c.startWith(name, old[name])
		}
		c.ready()
		cfg := c.restored(t, "a")[0]
		c.stop("a")
		_, refusal := Start(cfg)
		if refusal == nil || !strings.Contains(refusal.Error(), "still serves this cluster") {
			t.Fatalf("started beside b and c: %v", refusal)
		}
		if !strings.Contains(refusal.Error(), "--copy") {
			t.Errorf("the error has no advice for a rehearsal: %v", refusal)
		}
		if err := c.trySet("b", "/x", "old"); err != nil {
			t.Errorf("the old nodes no longer serve: %v", err)
		}
		c.stop("b", "c")
		c.startWith("new", cfg)
		c.set("new", "/x", "new")
		// The old nodes return, and learn of the new timeline.
		for _, name := range []string{"b", "c"} {
			c.startWith(name, old[name])
		}
		for _, name := range []string{"b", "c"} {
			if err := c.exit(name); !errors.Is(err, ErrRemoved) {
				t.Errorf("%s exits with %v", name, err)
			}
		}
		c.stop("new")
		for _, name := range []string{"b", "c"} {
			if err := c.refusal(old[name]); !errors.Is(err, ErrRemoved) || !strings.Contains(err.Error(), "--reopen") {
				t.Errorf("%s started again: %v", name, err)
			}
		}
	})
}

// TestJoinedNodeMeetsAnotherHistory restores a backup twice. A node that joined the
// first restored cluster returns beside the second one. Of the two, the node with
// the older timeline exits, although the timelines may have the same epoch.
func TestJoinedNodeMeetsAnotherHistory(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		first := c.restored(t, "a")[0]
		addr := c.nodes["b"].Addr()
		time.Sleep(time.Second) // simulated time
		second := c.restored(t, "a")[0]
		c.stop("a", "b", "c")
		c.startWith("first", first)
		joined := c.joining("d", "d", c.nodes["first"].Addr())
		joined.Listen = addr
		c.startWith("d", joined)
		c.role("d", 2, ctl.Standby)
		c.stop("d")
		c.stop("first")
		c.startWith("second", second)
		joined.Join = ""
		for deadline := time.After(patience); ; time.Sleep(time.Second) {
			// The second cluster uses the address of d's peer and refuses d. So d may
			// exit before it knows the reason, and starts again.
			d, err := Start(joined)
			if errors.Is(err, ErrRemoved) {
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			c.nodes["d"] = d
			select {
			case <-d.Done():
				err = d.Err()
			case <-c.nodes["second"].Done():
				err = c.nodes["second"].Err()
			case <-deadline:
				t.Fatal("both nodes keep running")
			}
			if errors.Is(err, ErrRemoved) {
				return
			}
			c.stop("d")
		}
	})
}
