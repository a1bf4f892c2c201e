package boot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
	"github.com/doozer-store/doozer/test/loopback"
	"github.com/doozer-store/doozer/test/output"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// patience limits the wait for an event that must happen, on a machine that may be
// busy.
const patience = 2 * time.Minute

// testCluster is a cluster of three nodes in this process. Its election timeout is
// too long to expire even on a slow machine, so leadership moves only when a node
// stops.
type testCluster struct {
	t     *testing.T
	dir   string
	spec  string
	logs  output.Buffer
	nodes map[string]*Node
}

func newTestCluster(t *testing.T) *testCluster {
	t.Helper()
	c := &testCluster{t: t, dir: t.TempDir(), nodes: map[string]*Node{}}
	var parts []string
	for _, name := range []string{"a", "b", "c"} {
		parts = append(parts, name+"="+loopback.Addr(t))
	}
	c.spec = strings.Join(parts, ",")
	t.Cleanup(func() {
		for name := range c.nodes {
			c.stop(name)
		}
		if t.Failed() {
			t.Logf("logs:\n%s", c.logs.String())
		}
	})
	return c
}

// config returns the configuration of a first member. Each call chooses a new client
// address. The address is reserved, because other nodes dial it or listen at it after
// the node has stopped.
func (c *testCluster) config(name string) Config {
	return Config{
		Name: name, DataDir: filepath.Join(c.dir, name), Listen: loopback.Addr(c.t), Web: "false", Cluster: c.spec, Version: "test",
		ElectionTimeout: 30 * time.Second,
		Logger:          slog.New(slog.NewTextHandler(&c.logs, nil)).With("at", name), limits: quota.Limits{State: state.Limits{HashEvery: 8}, HandshakeTimeout: patience},
	}
}

func (c *testCluster) start(names ...string) {
	c.t.Helper()
	for _, name := range names {
		n, err := Start(c.config(name))
		if err != nil {
			c.t.Fatal(err)
		}
		c.nodes[name] = n
	}
}

func (c *testCluster) stop(name string) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	c.nodes[name].Stop(ctx)
	delete(c.nodes, name)
}

// eventually polls f until it returns nil. If that does not happen in time, the
// test fails with the last error.
func eventually(t *testing.T, what string, f func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: not in time; last: %v", what, err)
		}
		time.Sleep(5 * time.Millisecond) // between two polls
	}
}

func dial(t *testing.T, n *Node) doozerpb.DoozerClient {
	t.Helper()
	conn, err := grpc.NewClient(n.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return doozerpb.NewDoozerClient(conn)
}

// set writes through a node, and retries until it succeeds.
func (c *testCluster) set(name, path, value string) {
	c.t.Helper()
	client := dial(c.t, c.nodes[name])
	eventually(c.t, "set "+path+" at "+name, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		_, err := client.Set(ctx, &doozerpb.SetRequest{Path: path, Value: []byte(value)})
		return err
	})
}

func (c *testCluster) trySet(name, path, value string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err := dial(c.t, c.nodes[name]).Set(ctx, &doozerpb.SetRequest{Path: path, Value: []byte(value)})
	return err
}

func (c *testCluster) get(name, path string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r, err := dial(c.t, c.nodes[name]).Get(ctx, &doozerpb.GetRequest{Path: path})
	return string(r.GetFile().GetValue()), err
}

// ready waits until all running nodes are ready.
func (c *testCluster) ready() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	for _, n := range c.nodes {
		if err := n.Ready(ctx); err != nil {
			c.t.Fatal(err)
		}
	}
}

func TestClusterServesAndRestarts(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	c.start("a", "b", "c")
	c.set("b", "/x", "1")
	for _, name := range []string{"a", "b", "c"} {
		if v, err := c.get(name, "/x"); v != "1" || err != nil {
			t.Errorf("get at %s: %q, %v", name, v, err)
		}
	}
	c.ready()
	id, _ := c.get("a", "/ctl/cluster/id")
	for _, name := range []string{"a", "b", "c"} {
		c.stop(name)
	}
	c.start("a", "b", "c")
	c.set("a", "/y", "2")
	for path, want := range map[string]string{"/x": "1", "/y": "2", "/ctl/cluster/id": id} {
		if v, err := c.get("c", path); v != want || err != nil {
			t.Errorf("after a restart %s: %q, %v; want %q", path, v, err, want)
		}
	}
}

func TestOneNodeDown(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	c.start("a", "b", "c")
	c.set("a", "/x", "1")
	c.stop("a")
	c.set("b", "/x", "2")
	cfg, caughtUp := c.config("a"), make(chan struct{})
	cfg.OnCaughtUp = func() { close(caughtUp) }
	a, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	c.nodes["a"] = a
	select {
	case <-caughtUp:
	case <-time.After(patience):
		t.Fatal("a does not catch up")
	}
	a.machine.View(func(s *store.Store) {
		if e, err := s.Get("/x", 0); err != nil || string(e.Value()) != "2" {
			t.Errorf("a reported that it has caught up, but has %v, %v", e, err)
		}
	})
}

func TestWipedNodeIsRefused(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	c.start("a", "b", "c")
	c.set("a", "/x", "1")
	c.stop("c")
	if err := os.RemoveAll(filepath.Join(c.dir, "c")); err != nil {
		t.Fatal(err)
	}
	c.start("c")
	select {
	case <-c.nodes["c"].Done():
		if err := c.nodes["c"].Err(); err == nil || !strings.Contains(err.Error(), lostData) {
			t.Errorf("the node failed with %v, want %q", err, lostData)
		}
	case <-time.After(patience):
		t.Fatal("the wiped node keeps running")
	}
	c.set("b", "/x", "2")
}

func TestStartRefusals(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	used, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer used.Close()
	c.start("a", "b", "c")
	c.set("a", "/x", "1")
	c.stop("a")
	for _, r := range []struct {
		name   string
		change func(*Config)
		want   string
	}{
		{"port in use", func(c *Config) { c.Listen = used.Addr().String() }, "is in use by another process"},
		{"directory in use", func(c *Config) { c.Name, c.DataDir = "b", filepath.Join(filepath.Dir(c.DataDir), "b") }, "is in use by another process"},
		{"of another node", func(c *Config) { c.Name = "b" }, "belongs to node a"},
		{"damaged state", func(c *Config) { flip(t, filepath.Join(c.DataDir, datadir.StateFile), 0) }, "data directory"},
	} {
		t.Run(r.name, func(t *testing.T) {
			cfg := c.config("a")
			r.change(&cfg)
			n, err := Start(cfg)
			if err == nil {
				n.Stop(context.Background())
				t.Fatal("it started")
			}
			if !strings.Contains(err.Error(), r.want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("%q, want one line with %q", err, r.want)
			}
		})
	}
}

// flip damages every sector of a file from offset at on.
func flip(t *testing.T, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	size, err := f.Seek(0, 2)
	if err != nil {
		t.Fatal(err)
	}
	for ; at < size; at += 512 {
		if _, err := f.WriteAt(bytes.Repeat([]byte{0x5a}, 64), at); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDivergedNodeIsQuarantined changes the state of one node without going through
// the log. The node must find and name the difference, and stop serving.
func TestDivergedNodeIsQuarantined(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	c.start("a", "b", "c")
	c.ready()
	c.set("a", "/deep/down/x", "1")
	c.set("a", "/deep/other", "1")
	b := c.nodes["b"]
	if v, err := c.get("b", "/deep/down/x"); v != "1" || err != nil {
		t.Fatalf("%q, %v", v, err)
	}
	// Change the file on b only, without a log entry. The nodes compare their
	// hashes during the writes below.
	cmd := &store.Command{Kind: store.Write, Ops: []store.Op{{Path: "/deep/down/x", Value: []byte("wrong")}}}
	eventually(t, "no pending entries", func() error {
		st := b.consensus.Status()
		if st.Applied != st.Commit || st.Commit != st.Last {
			return errors.New("some entries are not applied yet")
		}
		return nil
	})
	b.machine.Apply(b.consensus.Applied(), 0, [][]byte{cmd.Append(nil)}, make([]any, 1))

	deadline := time.Now().Add(patience)
	for i := 0; b.machine.Quarantined() == "" && time.Now().Before(deadline); i++ {
		c.set("a", "/n", fmt.Sprint(i))
	}
	reason := b.machine.Quarantined()
	if !strings.Contains(reason, "first at /deep/down/x") {
		t.Errorf("b is quarantined for %q, want /deep/down/x named", reason)
	}
	if _, err := c.get("b", "/n"); status.Code(err) != codes.DataLoss {
		t.Errorf("b still serves: %v", err)
	}
	for _, name := range []string{"a", "c"} {
		if why := c.nodes[name].machine.Quarantined(); why != "" {
			t.Errorf("%s is quarantined: %s", name, why)
		}
	}
	c.set("c", "/n", "on")
	if !strings.Contains(c.logs.String(), "QUARANTINED") {
		t.Error("the quarantine was not logged")
	}
}
