package boot

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// saveBackup writes a backup of n to file.
func saveBackup(t *testing.T, n *Node, file string) {
	t.Helper()
	conn, err := grpc.NewClient(n.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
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
func (c *testCluster) alone(t *testing.T, dir string) *Node {
	t.Helper()
	cfg := c.config("a")
	cfg.DataDir = dir
	n, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Stop(context.Background()) })
	return n
}

// TestRestoredNode restores a backup to each of several revs, once as a copy, and
// starts nodes on the results with the flags of the old cluster.
func TestRestoredNode(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	c.start("a", "b", "c")
	c.ready()
	first := int64(0)
	for i := range 3 {
		r, err := dial(t, c.nodes["b"]).Set(t.Context(), &doozerpb.SetRequest{Path: "/x", Value: fmt.Append(nil, i)})
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			first = r.Rev
		}
	}
	file := filepath.Join(t.TempDir(), "backup")
	saveBackup(t, c.nodes["b"], file)
	cluster := c.nodes["b"].clusterID()
	for _, name := range []string{"a", "b", "c"} {
		c.stop(name)
	}
	for i := range 3 {
		dir := filepath.Join(t.TempDir(), "new")
		r, err := RestoreBackup(Restore{From: file, Rev: first + int64(i), DataDir: dir, Name: "a", Copy: i == 1})
		if err != nil {
			t.Fatal(err)
		}
		if r.Rev != first+int64(i)+r.Risen || r.Epoch < 100_000 {
			t.Errorf("restored to write %d, the first at rev %d: %+v", i, first, r)
		}
		n := c.alone(t, dir)
		db := dial(t, n)
		got, err := db.Get(t.Context(), &doozerpb.GetRequest{Path: "/x"})
		if err != nil || string(got.GetFile().GetValue()) != fmt.Sprint(i) || got.GetHeader().GetEpoch() != r.Epoch {
			t.Errorf("after write %d: %v, %v", i, got, err)
		}
		if same := hex.EncodeToString(got.GetHeader().GetClusterId()) == hex.EncodeToString(cluster); same == (i == 1) {
			t.Errorf("copy: %v, and the cluster is the same: %v", i == 1, same)
		}
		eventually(t, "only the new node is in /ctl", func() error {
			st, err := db.Status(t.Context(), &doozerpb.StatusRequest{})
			if err != nil || len(st.GetMembers()) != 1 || st.GetMembers()[0].GetName() != "a" {
				return fmt.Errorf("%v, %w", st, err)
			}
			return nil
		})
		if _, err := db.Get(t.Context(), &doozerpb.GetRequest{Path: "/ctl/node/2/name"}); err == nil {
			t.Error("node 2 of the old cluster is still there")
		}
		n.Stop(t.Context())
	}
	// A restore that fails must leave nothing behind.
	dir := t.TempDir()
	for what, r := range map[string]Restore{
		"choose a moment in between": {From: file, Rev: 1 << 40, DataDir: dir},
		"is not a node name":         {From: file, DataDir: dir, Name: "a/b"},
	} {
		_, err := RestoreBackup(r)
		there, readErr := os.ReadDir(dir)
		if err == nil || !strings.Contains(err.Error(), what) || readErr != nil || len(there) != 0 {
			t.Errorf("%+v: %v, and there are %v", r, errors.Join(err, readErr), there)
		}
	}
}

// TestLeftBehind recovers a cluster from one node. The two lost nodes return
// together and must exit. They can start again only after Reopen.
func TestLeftBehind(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	c.start("a", "b", "c")
	c.ready()
	for _, name := range []string{"a", "b", "c"} {
		c.stop(name)
	}
	b := c.config("b")
	if _, err := Recover(b.DataDir, b.DataDir+"-new", []string{"a", "c"}); err != nil {
		t.Fatal(err)
	}
	b.DataDir += "-new"
	n, err := Start(b)
	if err != nil {
		t.Fatal(err)
	}
	c.nodes["b"] = n
	c.set("b", "/x", "after")
	c.start("a", "c")
	for _, name := range []string{"a", "c"} {
		<-c.nodes[name].Done()
		if err := c.nodes[name].Err(); !errors.Is(err, ErrRemoved) || !strings.Contains(err.Error(), "without node "+name) {
			t.Errorf("%s failed with %v", name, err)
		}
		c.stop(name)
	}
	c.stop("b")
	for _, name := range []string{"a", "c"} {
		if n, err := Start(c.config(name)); !errors.Is(err, ErrRemoved) {
			t.Errorf("%s started again: %v", name, err)
			if err == nil {
				n.Stop(t.Context())
			}
		}
		if err := Reopen(c.config(name).DataDir); err != nil {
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
	c := newTestCluster(t)
	c.start("c")
	c.stop("c")
	into := filepath.Join(t.TempDir(), "new")
	if _, err := Recover(c.config("c").DataDir, into, nil); err == nil || !strings.Contains(err.Error(), "has no data of its cluster") {
		t.Errorf("recover: %v", err)
	}
}
