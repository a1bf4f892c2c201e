package boot

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/restore"
)

// saveBackup writes a backup of n to file.
func (c *testCluster) saveBackup(n *Node, file string) {
	t := c.t
	conn := c.conn(n)
	t.Helper()
	stream, err := doozerpb.NewOperatorClient(conn).Backup(t.Context(), &doozerpb.BackupRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var all []byte
	for {
		m, err := stream.Recv()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, m.Data...)
	}
	if err := os.WriteFile(file, all, 0o600); err != nil {
		t.Fatal(err)
	}
}

// alone starts a node on dir, which was restored from a backup of c.
func (c *testCluster) alone(dir string) *Node {
	c.t.Helper()
	cfg := c.config("a")
	cfg.DataDir = dir
	return c.startWith("a", cfg)
}

// TestRestoredNode restores a backup to each of several revs, once as a copy, and
// starts nodes on the results with the flags of the old cluster.
func TestRestoredNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		first := int64(0)
		for i := range 3 {
			r, err := c.dial(c.nodes["b"]).Set(t.Context(), &doozerpb.SetRequest{Path: "/x", Value: fmt.Append(nil, i)})
			if err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				first = r.Rev
			}
		}
		file := filepath.Join(t.TempDir(), "backup")
		c.saveBackup(c.nodes["b"], file)
		cluster := c.nodes["b"].clusterID()
		c.stop("a", "b", "c")
		for i := range 3 {
			dir := filepath.Join(t.TempDir(), "new")
			r, err := restore.FromBackup(t.Context(), restore.Options{From: file, Rev: first + int64(i), DataDir: dir, Name: "a", Copy: i == 1})
			if err != nil {
				t.Fatal(err)
			}
			if r.Rev != first+int64(i)+r.Risen || r.Epoch < 100_000 {
				t.Errorf("restored to write %d, the first at rev %d: %+v", i, first, r)
			}
			n := c.alone(dir)
			db := c.dial(n)
			got, err := db.Get(t.Context(), &doozerpb.GetRequest{Path: "/x"})
			if err != nil || string(got.GetFile().GetValue()) != fmt.Sprint(i) || got.GetHeader().GetEpoch() != r.Epoch {
				t.Errorf("after write %d: %v, %v", i, got, err)
			}
			if same := hex.EncodeToString(got.GetHeader().GetClusterId()) == hex.EncodeToString(cluster); same == (i == 1) {
				t.Errorf("copy: %v, and the cluster is the same: %v", i == 1, same)
			}
			poll.Retry(t, "only the new node is in /ctl", func() error {
				st, err := db.Status(t.Context(), &doozerpb.StatusRequest{})
				if err != nil || len(st.GetMembers()) != 1 || st.GetMembers()[0].GetName() != "a" {
					return fmt.Errorf("%v, %w", st, err)
				}
				return nil
			})
			if _, err := db.Get(t.Context(), &doozerpb.GetRequest{Path: "/ctl/node/2/name"}); err == nil {
				t.Error("node 2 of the old cluster is still there")
			}
			c.stop("a")
		}
		// A restore that fails must leave nothing behind.
		dir := t.TempDir()
		for what, r := range map[string]restore.Options{
			"choose a moment in between": {From: file, Rev: 1 << 40, DataDir: dir},
			"is not a node name":         {From: file, DataDir: dir, Name: "a/b"},
		} {
			_, err := restore.FromBackup(t.Context(), r)
			there, readErr := os.ReadDir(dir)
			if err == nil || !strings.Contains(err.Error(), what) || readErr != nil || len(there) != 0 {
				t.Errorf("%+v: %v, and there are %v", r, errors.Join(err, readErr), there)
			}
		}
	})
}

// TestLeftBehind recovers a cluster from one node. The two lost nodes return
// together and must exit. They can start again only after Reopen.
func TestLeftBehind(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	c := overTCP(t)
	c.start("a", "b", "c")
	c.ready()
	c.stop("a", "b", "c")
	b := c.config("b")
	if _, err := restore.Recover(t.Context(), b.DataDir, b.DataDir+"-new", []string{"a", "c"}); err != nil {
		t.Fatal(err)
	}
	b.DataDir += "-new"
	c.startWith("b", b)
	c.set("b", "/x", "after")
	c.start("a", "c")
	for _, name := range []string{"a", "c"} {
		if err := c.exit(name); !errors.Is(err, ErrRemoved) || !strings.Contains(err.Error(), "without node "+name) {
			t.Errorf("%s failed with %v", name, err)
		}
	}
	c.stop("b")
	for _, name := range []string{"a", "c"} {
		if err := c.refusal(c.config(name)); !errors.Is(err, ErrRemoved) {
			t.Errorf("%s started again: %v", name, err)
		}
		if err := datadir.Reopen(c.config(name).DataDir); err != nil {
			t.Error(err)
		}
	}
	c.start("a", "c")
	c.set("a", "/x", "the restore was a mistake")
}

// TestRecoverNothing checks that a node that has never had the data of its cluster
// can't begin a new one.
func TestRecoverNothing(t *testing.T) {
	t.Parallel()
	c := overTCP(t)
	c.start("c")
	c.stop("c")
	into := filepath.Join(t.TempDir(), "new")
	if _, err := restore.Recover(t.Context(), c.config("c").DataDir, into, nil); err == nil || !strings.Contains(err.Error(), "has no data of its cluster") {
		t.Errorf("recover: %v", err)
	}
}

// TestEveryRestoreEndsLeases checks the promises to programs written for etcd: no lease or
// leased key survives, and the term rises.
func TestEveryRestoreEndsLeases(t *testing.T) {
	need.Slow(t)
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		key := []byte("/lock/7")
		files := []string{etcdfile.Lease(7), etcdfile.LeasedKey(7, key), etcdfile.Path(key)}
		message := etcdfile.Message("ann", etcdfile.Meta{Key: key, Version: 1, Lease: 7})
		for i, value := range []string{"60", string(key), "ann"} {
			req := &doozerpb.SetRequest{Path: files[i], Value: []byte(value), Message: message}
			if _, err := c.dial(c.nodes["a"]).Set(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
		backup := filepath.Join(c.dir, "backup")
		c.saveBackup(c.nodes["a"], backup)
		term := c.nodes["a"].consensus.Term()
		c.stop("a", "b", "c")

		for _, way := range []string{"restore", "live state", "copy", "recover"} {
			time.Sleep(time.Second)
			dir := filepath.Join(c.dir, way)
			var err error
			if way == "recover" {
				_, err = restore.Recover(t.Context(), filepath.Join(c.dir, "a"), dir, []string{"b", "c"})
			} else {
				_, err = restore.FromBackup(t.Context(), restore.Options{From: backup, DataDir: dir, KeepLiveState: way == "live state", Copy: way == "copy"})
			}
			if err != nil {
				t.Fatalf("%s: %v", way, err)
			}
			n := c.alone(dir)
			c.ready()
			for _, path := range files {
				if _, ok := n.file(path); ok {
					t.Errorf("%s: %s still exists", way, path)
				}
			}
			if n.consensus.Term() <= term {
				t.Errorf("%s: term %d, want more than %d", way, n.consensus.Term(), term)
			}
			term = n.consensus.Term()
			c.stop("a")
		}
	})
}

// A node must not found an empty cluster in the directory of a restore that was killed.
func TestInterruptedRestore(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		cfg := c.config("a")
		cfg.DataDir = t.TempDir()
		if err := os.WriteFile(filepath.Join(cfg.DataDir, "restoring"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := c.refusal(cfg); !strings.Contains(err.Error(), "a restore has not ended") {
			t.Errorf("the start failed with %q, want the restore as its reason", err)
		}
	})
}
