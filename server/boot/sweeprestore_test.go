package boot

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/server/restore"
)

// A restore leaves the entry of a live program in its queue. The sweep deletes it, and spares the
// session that the program has opened since.
func TestSweepAfterRestore(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		cfg := c.startSingle()
		c.ready()
		db := c.open(c.nodes["a"].Addr())
		s, err := session.Open(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		left := "/lock/x/e/" + s.ID() + "-1"
		c.set("a", left, `{"v":1}`)
		file := filepath.Join(t.TempDir(), "backup")
		c.saveBackup(c.nodes["a"], file)
		c.stop("a")

		cfg.DataDir = filepath.Join(t.TempDir(), "new")
		if _, err := restore.FromBackup(t.Context(), restore.Options{From: file, DataDir: cfg.DataDir, Name: "a"}); err != nil {
			t.Fatal(err)
		}
		c.startWith("a", cfg)
		time.Sleep(50 * time.Second)
		lk, err := lock.Acquire(t.Context(), s, "y")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(4 * time.Minute)
		if err := lk.Check(t.Context()); err != nil {
			t.Errorf("the lock from after the restore: %v", err)
		}
		if _, err := db.Get(t.Context(), left); !errors.Is(err, client.ErrNotExist) {
			t.Errorf("the entry from before the restore remains: %v", err)
		}
	})
}
