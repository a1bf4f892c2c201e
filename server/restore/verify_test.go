package restore_test

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/archive"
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
		name  string
		level int
		busy  string
	}{
		{"visible history", 4, "/app/n"},
		{"hidden history", 4, "/secret/n"},
		{"hidden history at level 3", 3, "/secret/n"},
		{"hidden history at level 2", 2, "/secret/n"},
	} {
		options := doozertest.Options{Keys: true, Configure: func(c *boot.Config) {
			c.History = history
			c.Level = tt.level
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
