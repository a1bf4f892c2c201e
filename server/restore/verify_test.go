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

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/server/restore"
)

// clientWithRule returns a client with a new key, which has the given rights.
func clientWithRule(t *testing.T, c *doozertest.Cluster, rights string) *client.Client {
	t.Helper()
	file, key, err := keys.NewClient(c.KeyFile(), "archiver")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Client().Set(t.Context(), access.Dir+"/archiver", []byte("key "+key+"\n"+rights)); err != nil {
		t.Fatal(err)
	}
	target := "doozer:?ca=" + c.Nodes()[0].Addr() + "&key=" + path
	db, err := client.Open(t.Context(), target, client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

// TestVerifyArchiveWithHiddenFiles lets a transaction with a hidden change leave the
// history between two backups. Writes to the busy file push it out.
func TestVerifyArchiveWithHiddenFiles(t *testing.T) {
	const history = 20
	for _, tt := range []struct {
		name string
		busy string
	}{
		{"visible history", "/app/n"},
		{"hidden history", "/secret/n"},
	} {
		options := doozertest.Options{Keys: true, Configure: func(c *boot.Config) {
			c.History = history
		}}
		t.Run(tt.name, func(t *testing.T) {
			doozertest.Run(t, options, func(t *testing.T, c *doozertest.Cluster) {
				db := c.Client()
				a := &archive.Archiver{DB: clientWithRule(t, c, "read /**\nexcept /secret/**\n"), Dir: t.TempDir(), Every: time.Minute}
				ctx, stop := context.WithCancel(t.Context())
				var running sync.WaitGroup
				running.Go(func() { a.Run(ctx) })
				defer running.Wait()
				defer stop()
				write := func(ops ...client.Op) {
					if _, err := db.Txn(ctx, client.Txn{Do: ops}); err != nil {
						t.Fatal(err)
					}
				}
				awaitBackups(t, a.Dir, 1)
				write(client.SetOp("/secret/password", nil), client.SetOp("/app/user", nil))
				for range 2 * history {
					write(client.SetOp(tt.busy, nil))
				}
				awaitBackups(t, a.Dir, 2)
				write(client.SetOp("/app/user", nil))
				awaitBackups(t, a.Dir, 3)
				stop()
				running.Wait()
				if got, err := restore.VerifyArchive(a.Dir); err != nil || len(got.Ranges) != 1 {
					t.Errorf("VerifyArchive = %+v, %v, want success without a gap", got, err)
				}
			})
		})
	}
}

// archived returns the archive of a new cluster, whose last block has one change.
func archived(t *testing.T) (dir string, lastRev int64) {
	dir = t.TempDir()
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		a := &archive.Archiver{DB: c.Client(), Dir: dir, Every: time.Hour}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { a.Run(ctx) })
		defer running.Wait()
		defer stop()
		awaitBackups(t, dir, 1)
		for range 2 {
			var err error
			if lastRev, err = a.DB.Set(ctx, "/a", nil); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
		}
	})
	return dir, lastRev
}

// TestCopyOfArchive checks a copy that was made while a block was written, and then one into
// which another cluster was copied too.
func TestCopyOfArchive(t *testing.T) {
	dir, lastRev := archived(t)
	names, _ := filepath.Glob(dir + "/*.changes")
	text, err := os.ReadFile(names[0])
	if err == nil {
		err = os.WriteFile(names[0], text[:len(text)-10], 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := restore.VerifyArchive(dir); !errors.Is(err, archive.ErrDamaged) {
		t.Errorf("VerifyArchive with the mark of the lost change: %v", err)
	}
	marks, _ := filepath.Glob(dir + "/*.mark")
	if err := os.Remove(marks[0]); err != nil {
		t.Fatal(err)
	}
	if got, err := restore.VerifyArchive(dir); err != nil || got.Ranges[0].To != lastRev-1 || len(got.Warnings) != 1 {
		t.Errorf("VerifyArchive = %+v, %v; want rev %d and a warning", got, err, lastRev-1)
	}
	got, err := restore.FromBackup(t.Context(), restore.Options{From: dir, DataDir: t.TempDir()})
	if err != nil || got.Rev-got.Risen != lastRev-1 || len(got.Warnings) != 1 {
		t.Errorf("FromBackup = %+v, %v; want rev %d and a warning", got, err, lastRev-1)
	}

	other, _ := archived(t)
	if err := os.CopyFS(dir, os.DirFS(other)); err != nil {
		t.Fatal(err)
	}
	_, verifyErr := restore.VerifyArchive(dir)
	_, restoreErr := restore.FromBackup(t.Context(), restore.Options{From: dir, DataDir: t.TempDir()})
	for _, err := range []error{verifyErr, restoreErr} {
		if err == nil || !strings.Contains(err.Error(), "different clusters") {
			t.Errorf("with two clusters: %v, want a refusal", err)
		}
	}
}

func awaitBackups(t *testing.T, dir string, n int) {
	t.Helper()
	for range 600 {
		if d, err := archive.Open(dir); err == nil && len(d.Backups) >= n {
			return
		}
		time.Sleep(time.Second)
	}
	t.Fatalf("the archive has fewer than %d backups", n)
}

// An ordinary copy of a running archive may have a later mark than its changes.
func TestCopyWithLaterMark(t *testing.T) {
	dir := t.TempDir()
	copied := t.TempDir()
	var revs []int64
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		stop := startArchiver(t, &archive.Archiver{DB: db, Dir: dir, Every: time.Hour})
		for i := range 3 {
			if i == 1 {
				must(t, os.CopyFS(copied, os.DirFS(dir)))
			}
			rev, err := db.Set(t.Context(), "/a", nil)
			must(t, err)
			revs = append(revs, rev)
			synctest.Sleep(settle)
		}
		must(t, stop())
	})
	mark := filesIn(dir, "*.mark")[0]
	must(t, os.Rename(mark, filepath.Join(copied, filepath.Base(mark))))

	got, err := restore.VerifyArchive(copied)
	must(t, err)
	want := fmt.Sprintf("the changes from rev %d to %d are missing", revs[1], revs[2])
	if got.Ranges[0].To != revs[0] || len(got.Warnings) != 1 || !strings.Contains(got.Warnings[0], want) {
		t.Errorf("VerifyArchive = %+v; want a range up to rev %d, and the warning %q", got, revs[0], want)
	}
}
