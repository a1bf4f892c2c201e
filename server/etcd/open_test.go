package etcd_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/boot"
)

// leaveBehind stops the last node, and writes what it will need minutes to receive. The last
// write is the key /last.
func leaveBehind(t *testing.T, c *doozertest.Cluster) *doozertest.Node {
	nodes := c.Nodes()
	n := nodes[len(nodes)-1]
	n.Stop()
	db := c.Client()
	for i := range 80 {
		must(db.Set(t.Context(), fmt.Sprint("/large/", i), make([]byte, 100_000)))
	}
	must(db.Set(t.Context(), "/etcd/last=", nil))
	for _, other := range nodes[:len(nodes)-1] {
		c.Slow(doozertest.Link{BitsPerSecond: 500_000}, n, other)
	}
	return n
}

// wantsClosed checks that the port serves only probes.
func (e *caller) wantsClosed() {
	e.Helper()
	e.wants("MemberList", errOf(e.MemberList(e.ctx, &pb.MemberListRequest{})), status.Error(codes.Unavailable, ""))
	if e.conn.GetState() == connectivity.Ready {
		e.Error("the port has completed a handshake, so clients would send it their calls")
	}
	if res := e.post("/v3/kv/range", `{"key":</last>,"serializable":true}`); res.StatusCode != 503 {
		e.Errorf("a read at the gateway: %s, want 503", res.Status)
	}
	e.probe("/livez", 200, "ok")
	e.probe("/health?serializable=true", 200, `"health":"true"`)
	e.probe("/readyz/data_corruption", 200, "ok")
	e.probe("/readyz/serializable_read", 503, "failed")
}

func (e *caller) hasLocally(key string) bool {
	return must(e.Range(e.ctx, &pb.RangeRequest{Key: []byte(key), Serializable: true})).Count == 1
}

// clientAt returns a client that uses only n.
func clientAt(t *testing.T, c *doozertest.Cluster, n *doozertest.Node) *client.Client {
	db := must(client.Open(t.Context(), "doozer:?stay=named&ca="+n.Addr(), client.WithDialOptions(grpc.WithContextDialer(c.Dial))))
	t.Cleanup(func() { db.Close() })
	return db
}

func firstError[T any](seq iter.Seq2[T, error]) error {
	for _, err := range seq {
		return err
	}
	return nil
}

// wantsNoData checks that no port of n serves a local read, and that n can be diagnosed.
func wantsNoData(t *testing.T, c *doozertest.Cluster, n *doozertest.Node) {
	t.Helper()
	ctx := t.Context()
	briefly := func() context.Context {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		t.Cleanup(cancel)
		return ctx
	}
	conn := must(grpc.NewClient("passthrough:///"+n.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(c.Dial)))
	defer conn.Close()
	api := doozerpb.NewDoozerClient(conn)
	db := clientAt(t, c, n)
	for name, err := range map[string]error{
		"Get":         errOf(api.Get(ctx, &doozerpb.GetRequest{Path: "/etcd/last=", Local: true})),
		"Stat":        errOf(api.Stat(ctx, &doozerpb.StatRequest{Path: "/etcd", Local: true})),
		"Rev":         errOf(api.Rev(ctx, &doozerpb.RevRequest{Local: true})),
		"List":        errOf(must(api.List(ctx, &doozerpb.ListRequest{Dir: "/", Local: true})).Recv()),
		"Log":         errOf(must(api.Log(ctx, &doozerpb.LogRequest{Glob: "/**", Local: true})).Recv()),
		"Watch":       errOf(must(api.Watch(ctx, &doozerpb.WatchRequest{Glob: "/**", Snapshot: true, Local: true})).Recv()),
		"Backup":      errOf(must(doozerpb.NewOperatorClient(conn).Backup(ctx, &doozerpb.BackupRequest{Local: true})).Recv()),
		"client.Get":  errOf(db.Get(briefly(), "/etcd/last=", client.Local())),
		"client.Walk": firstError(db.Walk(briefly(), "/etcd/**", client.Local())),
	} {
		unavailable := client.Unavailable(err) || status.Code(err) == codes.Unavailable
		if !unavailable || !strings.Contains(err.Error(), "does not have the cluster's data") {
			t.Errorf("local %s: %v, want it to be unavailable", name, err)
		}
	}
	if err := firstError(db.Walk(briefly(), "/ctl/node/*/addr", client.Local())); err != nil {
		t.Errorf("the search for nodes: %v", err)
	}

	e := dial(t, c, n, nil)
	e.wantsClosed()
	e.url = n.URL()
	e.probe("/v1/files/etcd/last=?local=true", 503, "NO_QUORUM")
	e.probe("/v1/status", 200, "")
	e.probe("/livez", 200, "")
}

// TestReplacedNode reads at all ports of a node that has lost its disk.
func TestReplacedNode(t *testing.T) {
	need.Slow(t)
	var join string
	o := doozertest.Options{Nodes: 3, Configure: func(cfg *boot.Config) { cfg.Join = join }}
	run(t, o, func(t *testing.T, c *doozertest.Cluster, _ *caller) {
		early := must(c.Client().Set(t.Context(), "/early", nil))
		n := leaveBehind(t, c)
		if err := os.RemoveAll(n.Dir()); err != nil {
			t.Fatal(err)
		}
		join = c.Leader().Addr()
		n.Restart()
		t.Log("the node is empty")
		wantsNoData(t, c, n)

		t.Log("it replays the log")
		db := clientAt(t, c, n)
		poll.Retry(t, "a read at an early rev", func() error {
			return errOf(db.Get(t.Context(), "/early", client.AtRev(early), client.Local()))
		})
		wantsNoData(t, c, n)

		t.Log("it restarts without a leader")
		n.Isolate()
		n.Restart()
		wantsNoData(t, c, n)

		t.Log("it catches up, and restarts without a leader")
		c.Heal()
		n.WaitReady()
		n.Isolate()
		n.Restart()
		start := time.Now()
		must(clientAt(t, c, n).Get(t.Context(), "/etcd/last=", client.Local()))
		if !dial(t, c, n, nil).hasLocally("/last") || time.Since(start) > 3*boot.DefaultElectionTimeout {
			t.Errorf("the port lacks the key, or is late with %v", time.Since(start))
		}
	})
}

// TestReturningNode checks that etcd's clients avoid a node with old data while it catches up.
func TestReturningNode(t *testing.T) {
	need.Slow(t)
	run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster, _ *caller) {
		n := leaveBehind(t, c)
		n.Restart()
		dial(t, c, n, nil).wantsClosed()
		if _, err := clientAt(t, c, n).Get(t.Context(), "/etcd/last=", client.Local()); !errors.Is(err, client.ErrNotExist) {
			t.Errorf("a local read at the client port: %v, want the old state", err)
		}

		c.Heal()
		n.WaitReady()
		n.Restart()
		n.WaitReady()
		start := time.Now()
		if !dial(t, c, n, nil).hasLocally("/last") || time.Since(start) > 0 {
			t.Errorf("the port of a ready node lacks the key, or is late with %v", time.Since(start))
		}
	})
}
