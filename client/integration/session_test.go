package integration

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/restore"
)

// TestRevsGoBack replaces a node's data while a program has old notes of high revs. A live session
// then gets a rev below those, and the store passes them before the program's next request.
func TestRevsGoBack(t *testing.T) {
	for name, replace := range map[string]func(dir, image, backup string) error{
		"disk image":  func(dir, image, _ string) error { return os.Rename(image, dir) },
		"new cluster": func(_, _, _ string) error { return nil },
		"restore": func(dir, _, backup string) error {
			_, err := restore.FromBackup(t.Context(), restore.Options{From: backup, DataDir: dir, Name: "a"})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "restore" {
				need.Slow(t)
			}
			doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
				node := c.Nodes()[0]
				db := c.Client()
				waiter := startGeneration(t, db, time.Hour) // no heartbeat reveals the change
				var data bytes.Buffer
				succeed(t, db.Backup(t.Context(), &data))
				backup := filepath.Join(t.TempDir(), "backup")
				succeed(t, os.WriteFile(backup, data.Bytes(), 0o600))
				node.Stop()
				image := node.Dir() + ".image"
				succeed(t, os.CopyFS(image, os.DirFS(node.Dir())))
				node.Restart()
				node.WaitReady()

				raiseRev(t, db, 10)
				for range 20 {
					time.Sleep(time.Second)
					_, err := waiter.Store().Get(t.Context(), waiter.Path())
					succeed(t, err)
				}

				node.Stop()
				succeed(t, os.RemoveAll(node.Dir()))
				succeed(t, replace(node.Dir(), image, backup))
				node.Restart()
				node.WaitReady()
				other := c.Client()
				owner := startGeneration(t, other, session.DefaultTTL)
				raiseRev(t, other, 20)

				ctx, cancel := context.WithTimeout(t.Context(), session.DefaultTTL)
				defer cancel()
				if dead, _ := liveness.Challenge(ctx, waiter.Store(), owner.ID()); dead {
					t.Error("a live session was ended")
				}
			})
		})
	}
}

// A waiter that removes many dead programs becomes busy, and its client moves to the leader. That
// must not cost it its notes.
func TestMoveIsNoFailover(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		for _, node := range c.Nodes() {
			db := node.Client()
			var h client.Header
			for h.Node == 0 || h.Node != h.Leader {
				_, err := db.Rev(t.Context(), client.Served(func(got client.Header) { h = got }))
				succeed(t, err)
				time.Sleep(10 * time.Millisecond)
			}
			if n := db.Failovers(); n != 0 {
				t.Errorf("the client at %s counts %d failovers, want 0", node.Name(), n)
			}
		}
	})
}

func startGeneration(t *testing.T, db *client.Client, ttl time.Duration) *liveness.Generation {
	t.Helper()
	s, err := session.Open(t.Context(), db, session.TTL(ttl), session.Anonymous())
	succeed(t, err)
	t.Cleanup(func() { s.Close() })
	g, err := (*liveness.Session)(s).Generation(t.Context())
	succeed(t, err)
	return g
}

func raiseRev(t *testing.T, db *client.Client, by int) {
	t.Helper()
	for range by {
		_, err := db.Set(t.Context(), "/filler", nil)
		succeed(t, err)
	}
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestDeniedDiscard discards files together, of which the session may delete only the last. It
// must retry the others rarely, and delete them when the right returns.
func TestDeniedDiscard(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		admin := c.Client()
		file, key, err := keys.NewClient(c.KeyFile(), "app")
		succeed(t, err)
		keyFile := filepath.Join(t.TempDir(), "key")
		succeed(t, os.WriteFile(keyFile, file, 0o600))
		set := func(path, value string) int64 {
			rev, err := admin.Set(t.Context(), path, []byte(value))
			succeed(t, err)
			return rev
		}
		allow := func(rights string) { set("/ctl/access/app", "key "+key+"\nsession\n"+rights) }
		awaitDeletion := func(path string, limit time.Duration) {
			t.Helper()
			time.Sleep(limit)
			if _, err := admin.Get(t.Context(), path); !errors.Is(err, client.ErrNotExist) {
				t.Errorf("%s still exists after %v: %v", path, limit, err)
			}
		}
		allow("read /old/**\nwrite /new/**\n")
		db, err := client.Open(t.Context(), "doozer:?key="+keyFile+"&ca="+c.Leader().Addr(), client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
		succeed(t, err)
		defer db.Close()
		counted := &countedStore{Client: db}
		s, err := session.Open(t.Context(), counted, session.Anonymous())
		succeed(t, err)
		defer s.Close()
		g, err := (*liveness.Session)(s).Generation(t.Context())
		succeed(t, err)

		g.Discard("/old/a", set("/old/a", ""))
		set("/old-unreadable", "")
		g.Discard("/old-unreadable", 0)
		time.Sleep(time.Minute)
		if n := counted.old.Load(); n > 40 {
			t.Errorf("%d requests for two denied files in a minute", n)
		}
		revs := []int64{set("/old/b", ""), set("/new/a", "")}
		g.Discard("/old/b", revs[0])
		g.Discard("/new/a", revs[1])
		awaitDeletion("/new/a", 100*time.Millisecond)

		allow("write /old/**\nwrite /old-unreadable\n")
		awaitDeletion("/old/a", 20*time.Second)
		awaitDeletion("/old/b", 0)
		awaitDeletion("/old-unreadable", 0)

		// The next denial begins with a short pause again.
		g.Discard("/new/b", set("/new/b", ""))
		time.Sleep(100 * time.Millisecond)
		allow("write /new/**\n")
		awaitDeletion("/new/b", time.Second)
	})
}

// countedStore counts the requests for paths that begin with /old.
type countedStore struct {
	*client.Client
	old atomic.Int64
}

func (s *countedStore) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	if strings.HasPrefix(path, "/old") {
		s.old.Add(1)
	}
	return s.Client.Get(ctx, path, opts...)
}

func (s *countedStore) Txn(ctx context.Context, t client.Txn) (int64, error) {
	if slices.ContainsFunc(t.Do, func(op client.Op) bool { return strings.HasPrefix(op.Path, "/old") }) {
		s.old.Add(1)
	}
	return s.Client.Txn(ctx, t)
}
