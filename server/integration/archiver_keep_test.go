package integration

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

const every, keep = time.Minute, time.Minute

// quietStore is a store with few writes, and its archiver.
type quietStore struct {
	*testing.T
	db   *client.Client
	dir  string
	last int64 // the rev of the last write
}

// withQuietStore calls f when the archive has a backup and one change file.
func withQuietStore(t *testing.T, log func(string), f func(q *quietStore, changeFile string)) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		q := &quietStore{T: t, db: c.Client(), dir: t.TempDir()}
		a := &archive.Archiver{DB: q.db, Dir: q.dir, Every: every, Keep: keep, Log: log}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = a.Run(ctx) })
		defer running.Wait()
		defer cancel()

		synctest.Sleep(time.Second)
		q.write()
		files := q.files("*.changes")
		if len(files) != 1 {
			t.Fatalf("the change files are %q", files)
		}
		f(q, files[0])
	})
}

func (q *quietStore) check(err error) {
	q.Helper()
	if err != nil {
		q.Fatal(err)
	}
}

func (q *quietStore) files(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(q.dir, pattern))
	q.check(err)
	return paths
}

// write changes a file, and leaves the archiver time for a second attempt.
func (q *quietStore) write() {
	rev, err := q.db.Set(q.Context(), "/a", nil)
	q.check(err)
	q.last = rev
	synctest.Sleep(15 * time.Second)
}

// wantCovered checks that the archive is sound, and can restore the given time up to now.
func (q *quietStore) wantCovered(span time.Duration) {
	q.Helper()
	d, err := archive.Open(q.dir)
	q.check(err)
	ranges := d.Ranges()
	if len(ranges) != 1 {
		q.Fatalf("the archive has the ranges %v", ranges)
	}
	if r := ranges[0]; r.To != q.last || time.Since(r.Since) < span || time.Since(r.Until) > 5*time.Second {
		q.Errorf("at %v and rev %d, the archive covers %v", time.Now(), q.last, r)
	}
	if damaged, warnings := d.Damaged(), d.Warnings(); len(damaged)+len(warnings) > 0 {
		q.Errorf("the archive has the damage %v and the warnings %q", damaged, warnings)
	}
}

// Changes leave the archive soon after Keep, however few they are.
func TestOldChangesAreDeleted(t *testing.T) {
	for name, writes := range map[string]bool{"few changes": true, "no further change": false} {
		t.Run(name, func(t *testing.T) {
			log := func(line string) {
				if strings.Contains(line, "trying again") {
					t.Error(line)
				}
			}
			withQuietStore(t, log, func(q *quietStore, first string) {
				end := time.Now().Add(keep + 3*every)
				for writes && time.Now().Before(end) {
					q.write()
				}
				synctest.Sleep(time.Until(end))
				if _, err := os.Stat(first); !errors.Is(err, os.ErrNotExist) {
					q.Errorf("the first change file is still there: %v", err)
				}
				q.wantCovered(keep)
				q.write()
				q.wantCovered(keep)
			})
		})
	}
}

// If the directory is emptied while no change file is open, the next change brings a new backup.
func TestEmptiedBetweenChangeFiles(t *testing.T) {
	withQuietStore(t, nil, func(q *quietStore, _ string) {
		synctest.Sleep(every)
		for _, path := range q.files("*") {
			q.check(os.Remove(path))
		}
		q.write()
		q.wantCovered(0)
	})
}

// An archiver notices deleted files even if the store does not change.
func TestDeletedInAQuietStore(t *testing.T) {
	withQuietStore(t, nil, func(q *quietStore, changeFile string) {
		q.check(os.Remove(changeFile))
		synctest.Sleep(15 * time.Second)
		q.wantCovered(0)
	})
}

// A copy uploads the newest change file at each run, so that file must end long before the next backup.
func TestChangeFilesEndBetweenBackups(t *testing.T) {
	need.Slow(t)
	doozertest.Run(t, doozertest.Options{Nodes: 1}, func(t *testing.T, c *doozertest.Cluster) {
		q := &quietStore{T: t, db: c.Client(), dir: t.TempDir()}
		a := &archive.Archiver{DB: q.db, Dir: q.dir, Every: 6 * time.Hour}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = a.Run(ctx) })
		defer running.Wait()
		defer cancel()

		for _, step := range []struct {
			pause time.Duration
			files int
		}{{time.Second, 1}, {29 * time.Minute, 1}, {time.Minute, 2}} {
			synctest.Sleep(step.pause)
			q.write()
			if files := q.files("*.changes"); len(files) != step.files {
				t.Fatalf("after another %v, the change files are %q, want %d", step.pause, files, step.files)
			}
		}
		q.wantCovered(30 * time.Minute)
	})
}
