package route

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client/internal/pipe"

	doozerpb "github.com/doozer-store/doozer/proto"
)

func newTable(addrs ...string) *NodeTable {
	return newNodeTable(Target{Addrs: addrs}, insecure.NewCredentials(), []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}),
	})
}

func addrsOf(list []*Node) string {
	var addrs []string
	for _, n := range list {
		addrs = append(addrs, n.Addr)
	}
	return strings.Join(addrs, " ")
}

func TestNodeOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newTable("a:1", "b:1", "c:1", "d:1")
		by := make(map[string]*Node)
		for i, n := range table.all {
			by[n.Addr] = n
			n.id = uint64(i + 1)
		}
		conn, err := table.conn(by["c:1"])
		if err != nil {
			t.Fatal(err)
		}
		conn.Connect()
		synctest.Wait()
		defer table.close()
		order := func(prefer uint64, avoid *Node) []*Node {
			return table.order(avoid, func(n *Node) bool { return n.id == prefer })
		}
		table.markSuspect(by["b:1"], pipe.ErrSilent)
		for range 20 {
			if got := addrsOf(order(4, nil)); got != "d:1 c:1 a:1 b:1" {
				t.Fatalf("order %s", got)
			}
		}
		if got := addrsOf(order(2, nil)); !strings.HasSuffix(got, "b:1") {
			t.Errorf("a suspect is preferred: %s", got)
		}
		if got := addrsOf(order(3, by["c:1"])); !strings.HasSuffix(got, "b:1 c:1") {
			t.Errorf("the node to avoid is not the last: %s", got)
		}
		time.Sleep(suspectFor)
		if got := addrsOf(order(2, nil)); !strings.HasPrefix(got, "b:1 c:1") {
			t.Errorf("still a suspect: %s", got)
		}
		firsts := make(map[string]bool)
		for range 200 {
			firsts[order(0, by["b:1"])[1].Addr] = true
		}
		if len(firsts) != 2 {
			t.Errorf("nodes of equal rank are not shuffled: %v", firsts)
		}
	})
}

func TestNodesLearn(t *testing.T) {
	table := newTable("a:1", "b:1")
	table.SetMembers(map[uint64]string{1: "a:1", 2: "x:2", 3: "x:3"})
	if n := table.byID(2); n == nil || n.Addr != "x:2" || table.byID(9) != nil {
		t.Errorf("node 2 is %+v", n)
	}
	table.SetMembers(map[uint64]string{1: "a:1", 3: "y:3"})
	if got := addrsOf(table.all); !strings.Contains(got, "a:1") || !strings.Contains(got, "b:1") ||
		!strings.Contains(got, "y:3") || strings.Contains(got, "x:") {
		t.Errorf("table: %s", got)
	}
	var many = make(map[uint64]string)
	for i := range uint64(3 * maxNodes) {
		many[i+1] = "h" + strings.Repeat("x", int(i)) + ":1"
	}
	table.SetMembers(many)
	if len(table.all) > maxNodes {
		t.Errorf("%d nodes", len(table.all))
	}
}

func TestNodeConnections(t *testing.T) {
	table := newTable("127.0.0.1:1")
	n := table.all[0]
	a, err := table.conn(n)
	if err != nil {
		t.Fatal(err)
	}
	if b, _ := table.conn(n); b != a {
		t.Error("two connections")
	}
	table.markFailed(a, status.Error(codes.Unavailable, `connection error: desc = "transport: Error while dialing: no way"`))
	b, _ := table.conn(n)
	if b == a {
		t.Error("a failed connection is used again")
	}
	table.markFailed(a, pipe.ErrSilent)
	if c, _ := table.conn(n); c != b {
		t.Error("an old failure closed the connection in use")
	}
	if err := table.NoNodeError(); !errors.Is(err, ErrUnreachable) || err.Error() != "no node can be reached: 127.0.0.1:1: no way" {
		t.Errorf("%v", err)
	}
	table.close()
	if _, err := table.conn(n); !errors.Is(err, ErrClosed) {
		t.Errorf("conn after close: %v", err)
	}
}

func TestWatchedNode(t *testing.T) {
	table := newTable("a:1", "b:1", "c:1")
	defer table.close()
	a, b, c := table.all[0], table.all[1], table.all[2]
	for _, n := range []*Node{b, c} {
		conn, err := table.conn(n)
		if err != nil {
			t.Fatal(err)
		}
		conn.WatchStreams.Add(1)
	}
	for prefer, want := range map[*Node]*Node{a: b, b: b, c: c} {
		if got := table.watched(prefer); got != want {
			t.Errorf("watched(%s) = %v, want %s", prefer.Addr, got, want.Addr)
		}
	}
}

func TestReplacedStore(t *testing.T) {
	foreign := fmt.Errorf("%w: node 1", ErrWrongCluster)
	down := status.Error(codes.Unavailable, "connection refused")
	busy := &shedError{text: "busy"}
	empty := (&Cluster{Pinned: true, id: []byte("own")}).Check(&doozerpb.Header{})
	for _, tt := range []struct {
		name string
		// errs are the results at the target's two addresses and at a learned address.
		errs [3]error
		want bool
	}{
		{"all are foreign", [3]error{foreign, foreign, foreign}, true},
		{"a former member is down", [3]error{foreign, foreign, down}, true},
		{"a former member is silent", [3]error{foreign, foreign, errNoAnswer}, true},
		{"a member is busy", [3]error{foreign, foreign, busy}, false},
		{"an address of the target is down", [3]error{foreign, down, foreign}, false},
		{"the target's nodes are empty", [3]error{empty, empty, down}, false},
		{"all are down", [3]error{down, down, down}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			table := newTable("a:1", "b:1")
			table.SetMembers(map[uint64]string{3: "c:1"})
			round := func(after time.Duration, errs [3]error, want bool) {
				t.Helper()
				time.Sleep(after)
				for i, n := range table.all {
					table.markSuspect(n, errs[i])
				}
				if err := table.NoNodeError(); errors.Is(err, ErrReplaced) != want {
					t.Errorf("%s: %v; want ErrReplaced: %v", tt.name, err, want)
				}
			}
			round(0, tt.errs, false)
			round(replacedAfter-time.Second, tt.errs, false)
			round(time.Second, tt.errs, tt.want)
			round(time.Second, [3]error{down, foreign, foreign}, false)
			round(time.Second, tt.errs, false) // the time has begun again
		})
	}
}

// A client that has a cluster doesn't connect to a node that has none yet.
func TestEmptyNode(t *testing.T) {
	withRig(t, func(r *rig) {
		r.link(r.nodes[0])
		if err := r.Cluster.Check(&doozerpb.Header{ClusterId: []byte("own")}); err != nil {
			t.Fatal(err)
		}
		if a := (&search{r: r.Router}).try(r.ctx, r.nodes[1].Node); !errors.Is(a.err, errNoCluster) {
			t.Errorf("err = %v, want %v", a.err, errNoCluster)
		}
	})
}
