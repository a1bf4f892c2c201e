package matrix

import (
	"bytes"
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/server/restore"
	"github.com/doozer-store/doozer/store"
)

// history is the lowest setting with which authors have shares of the history.
const history = 1000

// age is a kind of cluster. roles lists the kinds of nodes that it has.
type age struct {
	name  string
	aged  bool
	roles []string
}

var ages = []age{
	{"new", false, []string{"follower", "leader"}},
	{"aged", true, []string{"standby", "follower", "leader"}},
}

// run calls f with a cluster of the given age.
func run(t *testing.T, a age, f func(*world)) {
	w := &world{aged: a.aged, logs: logs{}}
	configure := func(c *boot.Config) {
		c.History, c.SwapAfter = history, time.Hour // a standby stays one
		w.logs.attach(c)
		if w.restored && c.Name != "a" {
			c.Cluster = ""
			c.Join = w.c.Nodes()[0].Addr()
		}
	}
	doozertest.Run(t, doozertest.Options{Nodes: 3, Keys: a.aged, Configure: configure}, func(t *testing.T, c *doozertest.Cluster) {
		w.t = t
		w.c = c
		w.db = c.Client()
		w.ctx, w.cancel = context.WithCancel(t.Context())
		defer w.stop()
		defer w.logs.resume()
		if a.aged {
			w.grow()
		} else {
			w.refound()
		}
		f(w)
	})
}

// wipe kills all nodes and deletes their data.
func (w *world) wipe() {
	for _, n := range w.c.Nodes() {
		n.Crash()
		w.must(os.RemoveAll(n.Dir()))
	}
}

// refound founds the cluster again, and writes before any node is ready. The write must
// come after the cluster's own files.
func (w *world) refound() {
	w.wipe()
	for _, n := range w.c.Nodes() {
		n.Restart()
	}
	w.db = w.c.Client()
	rev, err := w.db.Set(w.ctx, "/setting", []byte("1"))
	w.must(err)
	if _, err := w.db.Get(w.ctx, "/ctl/cluster/level", client.AtRev(rev)); err != nil || rev != 6 {
		w.t.Fatalf("a new cluster is ready: the first write has rev %d, want 6; the level at that rev: %v", rev, err)
	}
}

// grow turns a new cluster into an aged one.
func (w *world) grow() {
	w.key = filepath.Join(w.t.TempDir(), "program.key")
	w.renewKey()

	// The oldest change is the administrator's, and then a program fills the history.
	_, err := w.db.Set(w.ctx, "/setting", []byte("1"))
	w.must(err)
	w.restore()
	w.c.Join("d")
	w.c.Join("e")
	db := w.open(w.c.Nodes()...)
	var g errgroup.Group
	g.SetLimit(200)
	for range history + history/5 {
		g.Go(func() error { _, err := db.Set(w.ctx, busyFile, []byte("busy")); return err })
	}
	w.must(g.Wait())
}

// fill lowers the limit of the store below its size. The programs must have created
// their files.
func (w *world) fill() {
	_, err := w.db.Set(w.ctx, store.LimitsFile, []byte("/ 1KiB\n"))
	w.must(err)
}

// renewKey gives the programs a new key, and revokes their previous one.
func (w *world) renewKey() {
	file, key, err := keys.NewClient(w.c.KeyFile(), "program")
	w.must(err)
	const rights = "read /**\nwrite /count\nwrite /busy\nwrite /new\nlock **\n"
	rule, err := w.db.Get(w.ctx, "/ctl/access/program")
	if errors.Is(err, client.ErrNotExist) {
		rule.Value = []byte(rights)
		err = nil
	}
	w.must(err)
	line := "key " + key + "\n"
	_, err = w.db.Set(w.ctx, "/ctl/access/program", append(rule.Value, line...))
	w.must(errors.Join(err, os.WriteFile(w.key+".new", file, 0o600), os.Rename(w.key+".new", w.key)))
	time.Sleep(w.fault.rulePause)
	_, err = w.db.Set(w.ctx, "/ctl/access/program", []byte(rights+line))
	w.must(err)
}

// backup returns the name of a new backup.
func (w *world) backup() string {
	var b bytes.Buffer
	file := filepath.Join(w.t.TempDir(), "backup")
	w.must(w.db.Backup(w.ctx, &b))
	w.must(os.WriteFile(file, b.Bytes(), 0o600))
	return file
}

// restore replaces the cluster with one from its backup.
func (w *world) restore() {
	file := w.backup()
	first := w.c.Nodes()[0]
	w.wipe()
	_, err := restore.FromBackup(w.ctx, restore.Options{From: file, DataDir: first.Dir(), Name: first.Name()})
	w.must(err)
	w.restored = true
	for _, n := range w.c.Nodes() {
		n.Restart()
		n.WaitReady()
	}
}

// open returns the client of a program that knows the given nodes.
func (w *world) open(nodes ...*doozertest.Node) *client.Client {
	return w.openAs(w.key, false, nodes...)
}

// openOnly is like open, but the client uses no other nodes.
func (w *world) openOnly(nodes ...*doozertest.Node) *client.Client {
	return w.openAs(w.key, true, nodes...)
}

func (w *world) openAs(key string, stay bool, nodes ...*doozertest.Node) *client.Client {
	target := url.Values{}
	for _, n := range nodes {
		target.Add("ca", n.Addr())
	}
	if key != "" {
		target.Set("key", key)
	}
	if stay {
		target.Set("stay", "named")
	}
	db, err := client.Open(w.ctx, "doozer:?"+target.Encode(), client.WithDialOptions(grpc.WithContextDialer(w.c.Dial)))
	w.must(err)
	w.t.Cleanup(func() { db.Close() })
	return db
}

// TestSmallNodes checks that rewrites of a large file leave a history that fits into a
// small node. It is not part of the matrix, because it limits the whole process.
func TestSmallNodes(t *testing.T) {
	need.Slow(t)
	const memory, historyMiB = 160 << 20, 8
	t.Setenv("GOMEMLIMIT", "160MiB") // the runtime has already read it
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(memory))
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		for range 2 * historyMiB {
			if _, err := db.Set(t.Context(), "/large", make([]byte, 1<<20)); err != nil {
				t.Fatal(err)
			}
		}
		if oldest, rev, err := db.Window(t.Context()); err != nil || rev-oldest > historyMiB {
			t.Errorf("bounds: the history has %d versions of 1 MiB: %v", rev-oldest, err)
		}
	})
}
