package archive_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/archive"
	"github.com/doozer-store/doozer/doozertest"
)

// Changes leave the archive soon after Keep, however few they are.
func TestOldChangesAreDeleted(t *testing.T) {
	const every, keep = 30 * time.Second, time.Minute
	for name, writes := range map[string]bool{"few changes": true, "no further change": false} {
		t.Run(name, func(t *testing.T) {
			doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
				check := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				db := c.Client()
				write := func() int64 {
					rev, err := db.Set(t.Context(), "/a", nil)
					check(err)
					time.Sleep(10 * time.Second)
					return rev
				}
				a := &archive.Archiver{DB: db, Dir: t.TempDir(), Every: every, Keep: keep}
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				running.Go(func() { _ = a.Run(ctx) })
				defer running.Wait()
				defer cancel()

				time.Sleep(time.Second)
				last := write()
				first, err := filepath.Glob(filepath.Join(a.Dir, "*.changes"))
				if err != nil || len(first) != 1 {
					t.Fatalf("the change files are %q: %v", first, err)
				}
				end := time.Now().Add(keep + 3*every)
				for writes && time.Now().Before(end) {
					last = write()
				}
				time.Sleep(time.Until(end))
				if _, err := os.Stat(first[0]); !errors.Is(err, os.ErrNotExist) {
					t.Errorf("the first change file is still there: %v", err)
				}

				d, err := archive.Open(a.Dir)
				check(err)
				ranges := d.Ranges()
				if len(ranges) != 1 || ranges[0].To != last || time.Since(ranges[0].Since) < keep || time.Since(ranges[0].Until) > 5*time.Second {
					t.Errorf("at %v and rev %d, the archive covers %v", time.Now(), last, ranges)
				}
				if damaged, warnings := d.Damaged(), d.Warnings(); len(damaged)+len(warnings) > 0 {
					t.Errorf("the archive has the damage %v and the warnings %q", damaged, warnings)
				}
			})
		})
	}
}
