package boot

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/sys/memnet"
	"github.com/doozer-store/doozer/internal/sys/names"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/ports"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// patience limits the wait for an event that must happen, on a machine that may be
// busy.
const patience = 2 * time.Minute

// testCluster is a cluster of three nodes in this process. Unlike doozertest, which
// imports this package, it gives access to the inside of nodes.
type testCluster struct {
	t     *testing.T
	dir   string
	spec  string
	net   *memnet.Net // nil for TCP
	logs  output.Buffer
	nodes map[string]*Node
}

// simulate calls f with a cluster in simulated time. No node runs yet.
func simulate(t *testing.T, f func(*testing.T, *testCluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC))) // a restore derives its epoch from the date
		f(t, newTestCluster(t, new(memnet.Net)))
	})
}

// overTCP returns a cluster in real time. No node runs yet.
func overTCP(t *testing.T) *testCluster { return newTestCluster(t, nil) }

func newTestCluster(t *testing.T, net *memnet.Net) *testCluster {
	c := &testCluster{t: t, dir: t.TempDir(), net: net, nodes: map[string]*Node{}}
	c.spec = fmt.Sprintf("a=%s,b=%s,c=%s", c.addr(), c.addr(), c.addr())
	t.Cleanup(func() {
		c.stop(slices.Collect(maps.Keys(c.nodes))...)
		if t.Failed() {
			t.Logf("logs:\n%s", c.logs.String())
		}
	})
	return c
}

// addr reserves an address.
func (c *testCluster) addr() string {
	if c.net == nil {
		return loopback.Addr(c.t)
	}
	return c.net.Free()
}

func (c *testCluster) network() Network {
	if c.net == nil {
		return nil
	}
	return memnet.Ports{Net: c.net}
}

// config returns the configuration of a first member, with a new client address. The
// election timeout is too long to expire even on a slow machine, so leadership moves
// only when a node stops.
func (c *testCluster) config(name string) Config {
	return Config{
		Name: name, DataDir: filepath.Join(c.dir, name), Listen: c.addr(), Web: "false", Cluster: c.spec, Version: "test",
		Network: c.network(), ElectionTimeout: 30 * time.Second, SegmentBytes: 2 << 20,
		Logger: slog.New(slog.NewTextHandler(&c.logs, nil)).With("at", name),
		limits: quota.Limits{State: state.Limits{HashEvery: 8}, HandshakeTimeout: patience},
	}
}

func (c *testCluster) start(names ...string) {
	c.t.Helper()
	for _, name := range names {
		c.startWith(name, c.config(name))
	}
}

// startWith starts a node, and stores it in c.nodes under key.
func (c *testCluster) startWith(key string, cfg Config) *Node {
	c.t.Helper()
	n, err := Start(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.nodes[key] = n
	return n
}

func (c *testCluster) stop(names ...string) {
	for _, name := range names {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		c.nodes[name].Stop(ctx)
		cancel()
		delete(c.nodes, name)
	}
}

// exit waits until a node ends by itself, and returns the reason.
func (c *testCluster) exit(name string) error {
	c.t.Helper()
	n := c.nodes[name]
	select {
	case <-n.Done():
	case <-time.After(patience):
		c.t.Fatalf("node %s keeps running", name)
	}
	c.stop(name)
	return n.Err()
}

// refusal returns the error of a node that must not start.
func (c *testCluster) refusal(cfg Config) error {
	c.t.Helper()
	n, err := Start(cfg)
	if err == nil {
		n.Stop(c.t.Context())
		c.t.Fatalf("node %s has started", cfg.Name)
	}
	return err
}

func (c *testCluster) conn(n *Node) *grpc.ClientConn {
	c.t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+n.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()), n.network.DialOption())
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (c *testCluster) dial(n *Node) doozerpb.DoozerClient { return doozerpb.NewDoozerClient(c.conn(n)) }

// open returns a client of package client.
func (c *testCluster) open(target string, opts ...client.Option) *client.Client {
	c.t.Helper()
	db, err := client.Open(c.t.Context(), target, append(opts, client.WithDialOptions(ports.Network{Custom: c.network(), Names: new(names.Cache)}.DialOption()))...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = db.Close() })
	return db
}

// set writes through a node, and retries until it succeeds.
func (c *testCluster) set(name, path, value string) {
	c.t.Helper()
	poll.Retry(c.t, "set "+path+" at "+name, func() error { return c.trySet(name, path, value) })
}

func (c *testCluster) trySet(name, path, value string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err := c.dial(c.nodes[name]).Set(ctx, &doozerpb.SetRequest{Path: path, Value: []byte(value)})
	return err
}

func (c *testCluster) get(name, path string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r, err := c.dial(c.nodes[name]).Get(ctx, &doozerpb.GetRequest{Path: path})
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
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.set("b", "/x", "1")
		for _, name := range []string{"a", "b", "c"} {
			if v, err := c.get(name, "/x"); v != "1" || err != nil {
				t.Errorf("get at %s: %q, %v", name, v, err)
			}
		}
		c.ready()
		id, _ := c.get("a", "/ctl/cluster/id")
		c.stop("a", "b", "c")
		c.start("a", "b", "c")
		c.set("a", "/y", "2")
		for path, want := range map[string]string{"/x": "1", "/y": "2", "/ctl/cluster/id": id} {
			if v, err := c.get("c", path); v != want || err != nil {
				t.Errorf("after a restart %s: %q, %v; want %q", path, v, err, want)
			}
		}
	})
}

func TestOneNodeDown(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.set("a", "/x", "1")
		c.stop("a")
		c.set("b", "/x", "2")
		cfg := c.config("a")
		caughtUp := make(chan struct{})
		cfg.OnCaughtUp = func() { close(caughtUp) }
		a := c.startWith("a", cfg)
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
	})
}

func TestWipedNodeIsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.set("a", "/x", "1")
		c.stop("c")
		if err := os.RemoveAll(filepath.Join(c.dir, "c")); err != nil {
			t.Fatal(err)
		}
		c.start("c")
		const lostData = "the data directory was emptied or replaced"
		if err := c.exit("c"); err == nil || !strings.Contains(err.Error(), lostData) {
			t.Errorf("the node failed with %v, want %q", err, lostData)
		}
		c.set("b", "/x", "2")
	})
}

func TestStartRefusals(t *testing.T) {
	t.Parallel()
	c := overTCP(t)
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
		{"directory in use", func(c *Config) {
			c.Name = "b"
			c.DataDir = filepath.Join(filepath.Dir(c.DataDir), "b")
		}, "is in use by another process"},
		{"of another node", func(c *Config) { c.Name = "b" }, "belongs to node a"},
		{"damaged state", func(c *Config) {
			c.NoRejoin = true
			flip(t, filepath.Join(c.DataDir, datadir.StateFile), 0)
		}, "with an empty directory and --join"},
	} {
		t.Run(r.name, func(t *testing.T) {
			cfg := c.config("a")
			r.change(&cfg)
			if err := c.refusal(cfg); !strings.Contains(err.Error(), r.want) || strings.Contains(err.Error(), "\n") {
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
// the log. The node must find and name the difference, and stop serving for good, within a
// minute.
func TestDivergedNodeIsQuarantined(t *testing.T) {
	t.Run("quiet", func(t *testing.T) { testQuarantine(t, false) })
	t.Run("with writes", func(t *testing.T) { testQuarantine(t, true) })
}

func testQuarantine(t *testing.T, writes bool) {
	simulate(t, func(t *testing.T, c *testCluster) {
		for _, name := range []string{"a", "b", "c"} {
			cfg := c.config(name)
			cfg.limits.State.HashEvery = 0
			c.startWith(name, cfg)
			time.Sleep(3 * time.Second) // so that the nodes' timers differ
		}
		c.ready()
		c.set("a", "/deep/down/x", "1")
		c.set("a", "/deep/other", "1")
		b := c.nodes["b"]
		if v, err := c.get("b", "/deep/down/x"); v != "1" || err != nil {
			t.Fatalf("%q, %v", v, err)
		}
		// Change the file on b only, without a log entry.
		cmd := &store.Command{Kind: store.Write, Ops: []store.Op{{Path: "/deep/down/x", Value: []byte("wrong")}}}
		poll.Retry(t, "no pending entries", func() error {
			st := b.consensus.Status()
			if st.Applied != st.Commit || st.Commit != st.Last {
				return errors.New("some entries are not applied yet")
			}
			return nil
		})
		b.machine.Apply(b.consensus.Applied(), 0, [][]byte{cmd.Append(nil)}, make([]any, 1))

		for range 60 {
			if writes {
				c.set("a", "/n", "again")
			}
			synctest.Sleep(time.Second)
		}
		if !strings.Contains(c.logs.String(), "first at /deep/down/x") {
			t.Error("the log does not name /deep/down/x")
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
		if b.consensus.Applied() >= c.nodes["c"].consensus.Applied() {
			t.Error("b still takes part in consensus")
		}
		c.stop("b")
		if err := c.refusal(c.config("b")); !strings.Contains(err.Error(), "quarantined") {
			t.Errorf("the restart of b failed with %q, want the quarantine named", err)
		}
		c.damage("b", datadir.StateFile, os.Remove)
		if err := c.refusal(c.config("b")); !strings.Contains(err.Error(), "quarantined") {
			t.Errorf("the restart of a damaged b failed with %q, want the quarantine named", err)
		}
	})
}

// file reads a file in the state of n.
func (n *Node) file(path string) (value string, ok bool) {
	n.machine.View(func(st *store.Store) {
		if e, err := st.Get(path, 0); err == nil {
			value = string(e.Value())
			ok = true
		}
	})
	return value, ok
}

func (n *Node) settings() (c store.Config) {
	n.machine.View(func(st *store.Store) { c = st.Config() })
	return c
}

// clusterID returns nil before the cluster has an id.
func (n *Node) clusterID() []byte {
	if id := n.settings().ClusterID; id != [16]byte{} {
		return id[:]
	}
	return nil
}

// propose applies a command that clients can't send.
func (n *Node) propose(cmd *store.Command) error {
	done := make(chan error, 1)
	n.consensus.Propose(&consensus.Proposal{Data: cmd.Append(nil), Deadline: time.Now().Add(patience), Done: func(r any, err error) {
		if r, ok := r.(*store.Result); ok && r.Err != nil {
			err = r.Err
		}
		done <- err
	}})
	return <-done
}

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "4") // the tests mostly wait for elections and timeouts
	os.Exit(m.Run())
}
