package boot

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/datadir"
)

// TestDataDirDeleted checks that a node without its files exits with the reason.
func TestDataDirDeleted(t *testing.T) {
	need.Slow(t)
	remove := func(name string) func(string) error {
		return func(dir string) error { return os.RemoveAll(filepath.Join(dir, name)) }
	}
	for _, row := range []struct {
		what   string
		change func(dir string) error
		reason string
	}{
		{"all files", remove(""), datadir.LockFile},
		{"the lock", remove(datadir.LockFile), datadir.LockFile},
		{"the log", remove(datadir.LogDir), datadir.LogDir},
		{"moved, with a copy in its place", func(dir string) error {
			if err := os.Rename(dir, dir+".old"); err != nil {
				return err
			}
			return os.CopyFS(dir, os.DirFS(dir+".old"))
		}, "another file"},
	} {
		simulateAs(t, row.what, func(t *testing.T, c *testCluster) {
			c.spec = "a=" + c.addr()
			n := c.startWith("a", c.config("a"))
			dir := n.cfg.DataDir
			c.ready()
			synctest.Wait() // the node must neither write nor check its files during the change
			if err := n.disk.checkFiles(); err != nil {
				t.Fatalf("before the change: %v", err)
			}
			if err := row.change(dir); err != nil {
				t.Fatal(err)
			}
			poll.Until(t, "the node fails", func() bool { return n.Err() != nil })
			if err := n.Err(); !strings.Contains(err.Error(), "data directory "+dir+" was deleted") || !strings.Contains(err.Error(), row.reason) {
				t.Errorf("%v", err)
			}
		})
	}
}

// TestDiskWarning checks that a node measures its disk, and warns before it is full.
func TestDiskWarning(t *testing.T) {
	t.Parallel()
	n, err := Start(Config{DataDir: t.TempDir(), Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "false"})
	if err != nil {
		t.Fatal(err)
	}
	n.Stop(t.Context()) // measures no more
	if free := n.disk.freeBytes.Load(); free <= 0 || free > 1<<60 {
		t.Errorf("%d bytes are free", free)
	}
	n.disk.freeBytes.Store(n.disk.reserveBytes())
	if w := n.warnings(); w != "" {
		t.Errorf("with enough space: %q", w)
	}
	n.disk.freeBytes.Store(100 << 20)
	if w := n.warnings(); !strings.Contains(w, n.cfg.DataDir+" has 100 MiB free, but the node may need 384 MiB") {
		t.Errorf("with 100 MiB: %q", w)
	}
}

// A node whose log can't begin a new segment exits, and loses the good copy in its memory.
func TestRepairWaitsForRoom(t *testing.T) {
	need.Slow(t)
	for _, full := range []string{"a", datadir.LogDir} {
		simulateAs(t, full, func(t *testing.T, c *testCluster) {
			var isFull atomic.Bool
			c.spec = "a=" + c.addr()
			cfg := c.config("a")
			cfg.scrubInterval = time.Second
			cfg.freeIn = func(dir string) (int64, error) {
				if isFull.Load() && filepath.Base(dir) == full {
					return 0, nil
				}
				return smallFilesBytes, nil // the log has already allocated its next segment
			}
			n := c.startWith("a", cfg)
			c.fill()
			segment := n.wal.NewestSegment()
			isFull.Store(true)
			c.harm("a", datadir.StateFile, flipBit)
			poll.Until(t, "the repair is put off", func() bool { return strings.Contains(c.logs.String(), errNoRoom.Error()) })
			if n.wal.NewestSegment() != segment {
				t.Error("the log has begun a new segment")
			}
			isFull.Store(false)
			c.repaired("a", 1)

			isFull.Store(true) // the last attempt has nothing to lose
			c.harm("a", datadir.StateFile, flipBit)
			_ = n.scrub(t.Context())
			c.stop("a")
			c.start("a")
			c.wantPrecious("a")
		})
	}
}

// TestLogOnItsOwnDisk gives a new node a log directory that is a link, with the content of a
// new file system.
func TestLogOnItsOwnDisk(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		dir := filepath.Join(c.dir, "a")
		if err := os.MkdirAll(filepath.Join(dir, datadir.LogDir, "lost+found"), 0o700); err != nil {
			t.Fatal(err)
		}
		c.moveLog(dir)
		n := c.single(0)
		if err := n.scrub(t.Context()); err != nil {
			t.Errorf("a scrub: %v", err)
		}
		c.harm("a", "spare.json", flipBit)
		_ = n.scrub(t.Context())
		c.repaired("a", 1)
		c.stop("a")
		c.damage("a", datadir.LogDir, os.Remove)
		if old, err := datadir.Salvage(dir); err != nil || !old.LogElsewhere {
			t.Errorf("after a repair, the node recalls %+v, %v", old, err)
		}
	})
}
