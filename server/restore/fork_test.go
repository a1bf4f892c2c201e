package restore_test

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/server/restore"
)

// settle is enough simulated time for an archiver to write its changes and its mark.
const settle = 5 * time.Second

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// merged returns a new directory with the files of dirs.
func merged(t *testing.T, dirs ...string) string {
	all := t.TempDir()
	for _, dir := range dirs {
		must(t, os.CopyFS(all, os.DirFS(dir)))
	}
	return all
}

func filesIn(dir, pattern string) []string {
	paths, _ := filepath.Glob(filepath.Join(dir, pattern))
	return paths
}

// without returns a copy of dir that lacks the files that match patterns.
func without(t *testing.T, dir string, patterns ...string) string {
	dir = merged(t, dir)
	for _, pattern := range patterns {
		for _, path := range filesIn(dir, pattern) {
			must(t, os.Remove(path))
		}
	}
	return dir
}

// startArchiver runs a until stop is called, which returns the result of Run.
func startArchiver(t *testing.T, a *archive.Archiver) (stop func() error) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-done
	})
	t.Cleanup(func() { stop() })
	synctest.Sleep(settle)
	return stop
}

// writeEach creates a file for each letter of values, in a separate rev.
func writeEach(t *testing.T, db *client.Client, values string) {
	for i := range len(values) {
		_, err := db.Set(t.Context(), fmt.Sprint("/k/", i), []byte{values[i]})
		must(t, err)
	}
	synctest.Sleep(settle)
}

func smallLog(c *boot.Config) { c.SegmentBytes = 64 << 10 }

// diskImage returns a copy of a node's data, whose last write was an hour after the start
// of simulated time.
func diskImage(t *testing.T) string {
	image := t.TempDir()
	doozertest.Run(t, doozertest.Options{Configure: smallLog}, func(t *testing.T, c *doozertest.Cluster) {
		n := c.Nodes()[0]
		n.Stop()
		time.Sleep(time.Hour)
		n.Restart()
		writeEach(t, c.Client(), "i")
		n.Stop()
		must(t, os.CopyFS(image, os.DirFS(n.Dir())))
	})
	return image
}

// returnTo restarts n on a copy of image, after a pause.
func returnTo(t *testing.T, n *doozertest.Node, image string, pause time.Duration) {
	n.Stop()
	must(t, os.RemoveAll(n.Dir()))
	must(t, os.CopyFS(n.Dir(), os.DirFS(image)))
	time.Sleep(pause)
	n.Restart()
	n.WaitReady()
}

// branch is a history that continues a disk image.
type branch struct {
	clock         time.Duration // since the start of simulated time
	before, after string        // the writes before and after the start of the archiver
}

// archiveIn plays the branch, and returns the error of its archiver.
func (b branch) archiveIn(t *testing.T, image, dir string) (err error) {
	doozertest.Run(t, doozertest.Options{Configure: smallLog}, func(t *testing.T, c *doozertest.Cluster) {
		returnTo(t, c.Nodes()[0], image, b.clock)
		db := c.Client()
		writeEach(t, db, b.before)
		stop := startArchiver(t, &archive.Archiver{DB: db, Dir: dir, Every: time.Hour})
		writeEach(t, db, b.after)
		err = stop()
	})
	return err
}

func (b branch) archive(t *testing.T, image string) string {
	dir := t.TempDir()
	must(t, b.archiveIn(t, image, dir))
	return dir
}

func wantFork(t *testing.T, what, dir string) {
	t.Helper()
	_, verifyErr := restore.VerifyArchive(dir)
	_, restoreErr := restore.FromBackup(t.Context(), restore.Options{From: dir, DataDir: t.TempDir()})
	if !errors.Is(verifyErr, archive.ErrFork) || !errors.Is(restoreErr, archive.ErrFork) {
		t.Errorf("%s: verify: %v; restore: %v; want that both report two histories", what, verifyErr, restoreErr)
	}
}

func TestTwoHistories(t *testing.T) {
	t.Parallel()
	image := diskImage(t)
	for name, clock := range map[string]struct{ old, new time.Duration }{
		"right clock":    {2 * time.Hour, 3 * time.Hour},
		"clock set back": {3 * time.Hour, 2 * time.Hour},
		"time stands":    {0, 0}, // all changes get the time of the image
	} {
		t.Run(name, func(t *testing.T) {
			if clock.old > 0 {
				need.Slow(t)
			}
			old := branch{clock.old, "", "aaaa"}.archive(t, image)
			for _, b := range []branch{{clock.new, "bb", ""}, {clock.new, "", "bbbbbb"}, {clock.new, "", "abaaa"}} {
				wantFork(t, fmt.Sprint(b), merged(t, old, b.archive(t, image)))
			}

			// The new changes begin exactly where the old ones end.
			next := branch{clock.new, "bbbb", "b"}
			changes := without(t, next.archive(t, image), "*.gz", "*.mark")
			wantFork(t, "old and new changes", merged(t, old, changes))
			oldBackup := without(t, branch{clock.old, "aaaa", ""}.archive(t, image), "*.mark")
			wantFork(t, "an old backup and new changes", merged(t, oldBackup, changes))

			passed := branch{clock.new, "bbbbbb", "b"}
			if _, err := restore.VerifyArchive(merged(t, old, passed.archive(t, image))); !errors.Is(err, archive.ErrFork) {
				t.Errorf("verify with a new backup beyond the old revs: %v", err)
			}
			if err := passed.archiveIn(t, image, old); !errors.Is(err, archive.ErrFork) {
				t.Errorf("an archiver that starts beyond the old revs: %v", err)
			}
			must(t, passed.archiveIn(t, image, oldBackup))
			if got := filesIn(oldBackup, "*.gz"); len(got) != 2 {
				t.Errorf("an archiver with nothing to compare has left the backups %q, want a new one", got)
			}
		})
	}
}

// The node returns to a disk image while the archiver keeps running.
func TestArchiverOutlivesItsHistory(t *testing.T) {
	t.Parallel()
	image := diskImage(t)
	for _, tt := range []struct {
		outage time.Duration
		writes string // before the archiver reaches the node again
	}{{0, ""}, {0, "bbbbbb"}, {10 * time.Second, ""}, {10 * time.Second, "bbbbbb"}} {
		doozertest.Run(t, doozertest.Options{Configure: smallLog}, func(t *testing.T, c *doozertest.Cluster) {
			n := c.Nodes()[0]
			returnTo(t, n, image, 0)
			writeEach(t, c.Client(), tt.writes)
			n.Stop()
			other := merged(t, n.Dir())

			returnTo(t, n, image, 0)
			a := &archive.Archiver{DB: c.Client(), Dir: t.TempDir(), Every: time.Hour}
			stop := startArchiver(t, a)
			writeEach(t, a.DB, "aaaa")
			forked := time.Now()
			returnTo(t, n, other, tt.outage)
			synctest.Sleep(30 * time.Second)
			if err := stop(); err == nil || !strings.Contains(err.Error(), "replaced without a restore") {
				t.Errorf("%v: the archiver ends with %v", tt, err)
			}
			if got := a.Health().Confirmed; got.After(forked) {
				t.Errorf("%v: the archive counts as complete %v after the fork", tt, got.Sub(forked))
			}
			if got, err := restore.VerifyArchive(a.Dir); err != nil || got.Changes != 4 {
				t.Errorf("%v: VerifyArchive = %+v, %v; want only the old changes", tt, got, err)
			}
		})
	}
}

// The store passes the archive's revs with heartbeats alone, which its history discards.
func TestHeartbeatsHideNoFork(t *testing.T) {
	t.Parallel()
	configure := func(c *boot.Config) {
		smallLog(c)
		c.Volatile = []string{"/beat"}
	}
	for name, tt := range map[string]struct {
		lost client.Op
		want error
	}{
		"change":    {client.SetOp("/k/0", nil), archive.ErrFork},
		"new file":  {client.SetOp("/new", nil), archive.ErrFork},
		"deletion":  {client.DelOp("/k/0"), archive.ErrFork},
		"heartbeat": {client.SetOp("/beat", nil), nil},
	} {
		doozertest.Run(t, doozertest.Options{Configure: configure}, func(t *testing.T, c *doozertest.Cluster) {
			write := func(op client.Op, times int) {
				db := c.Client()
				for range times {
					_, err := db.Txn(t.Context(), client.Txn{Do: []client.Op{op}})
					must(t, err)
				}
				synctest.Sleep(settle)
			}
			beat := client.SetOp("/beat", nil)
			n, dir := c.Nodes()[0], t.TempDir()
			stop := startArchiver(t, &archive.Archiver{DB: c.Client(), Dir: dir, Every: time.Hour})
			write(client.SetOp("/k/0", []byte("a")), 1)
			write(beat, 3)
			n.Stop()
			image := merged(t, n.Dir())
			n.Restart()
			write(tt.lost, 1)
			must(t, stop())

			returnTo(t, n, image, 0)
			write(beat, 5)
			stop = startArchiver(t, &archive.Archiver{DB: c.Client(), Dir: dir, Every: time.Hour})
			if err := stop(); !errors.Is(err, tt.want) {
				t.Errorf("after a lost %s, the archiver ends with %v, want %v", name, err, tt.want)
			}
		})
	}
}

// A file that a new rule hides from the archiver is no sign of a fork.
func TestHiddenChangeIsNoFork(t *testing.T) {
	t.Parallel()
	doozertest.Run(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		limited := clientWithRule(t, c, "read /**\nexcept /k/**\n")
		dir := t.TempDir()
		stop := startArchiver(t, &archive.Archiver{DB: c.Client(), Dir: dir, Every: time.Hour})
		writeEach(t, c.Client(), "a")
		must(t, stop())
		stop = startArchiver(t, &archive.Archiver{DB: limited, Dir: dir, Every: time.Hour})
		must(t, stop())
	})
}

// Archivers with their own directories and rules record one history, also across an outage.
func TestOneHistoryOfTwoArchivers(t *testing.T) {
	t.Parallel()
	doozertest.Run(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		var dirs []string
		var stops []func() error
		for _, reader := range []*client.Client{clientWithRule(t, c, "read /**\nexcept /secret/**\n"), db} {
			_, err := db.Set(t.Context(), "/secret/a", nil)
			must(t, err)
			a := &archive.Archiver{DB: reader, Dir: t.TempDir(), Every: time.Hour}
			a.Log = func(string) { time.Sleep(time.Second) } // lets time pass if backups never end
			dirs = append(dirs, a.Dir)
			stops = append(stops, startArchiver(t, a))
			if got, err := restore.VerifyArchive(a.Dir); err != nil || got.Backups != 1 {
				t.Errorf("VerifyArchive of a new archive = %+v, %v", got, err)
			}
			c.Nodes()[0].Stop()
			time.Sleep(10 * time.Second)
			c.Nodes()[0].Restart()
			_, err = db.Txn(t.Context(), client.Txn{Do: []client.Op{client.SetOp("/secret/a", nil), client.SetOp("/a", nil)}})
			must(t, err)
			synctest.Sleep(2 * settle)
		}
		must(t, errors.Join(stops[0](), stops[1]()))
		got, err := restore.FromBackup(t.Context(), restore.Options{From: merged(t, dirs...), DataDir: t.TempDir()})
		if err != nil || got.Warnings != nil {
			t.Errorf("FromBackup = %+v, %v", got, err)
		}
	})
}
