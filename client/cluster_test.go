package client

import (
	"context"
	"encoding/hex"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// otherCluster returns a cluster of n nodes that is different from newCluster's.
func otherCluster(t *testing.T, n int) *fakeCluster {
	c := newCluster(t, n)
	c.set(func() { c.id = []byte("fedcba9876543210") })
	c.write(&doozerpb.Op{Path: "/who", Value: []byte("other")})
	return c
}

// A target with nodes of two clusters is rejected. The error lists the clusters,
// and no call reaches either of them.
func TestTwoClusters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newCluster(t, 1), otherCluster(t, 1)
		target := a.target() + "," + b.target()
		check := func(what string, err error) {
			t.Helper()
			if !errors.Is(err, ErrWrongCluster) || Retryable(err) {
				t.Errorf("%s: %v", what, err)
			}
			for _, part := range []string{
				a.target() + " belongs to " + hex.EncodeToString(a.id),
				b.target() + " belongs to " + hex.EncodeToString(b.id),
				"cluster=ID",
			} {
				if err != nil && !strings.Contains(err.Error(), part) {
					t.Errorf("%s: %v lacks %q", what, err, part)
				}
			}
		}
		for range 10 {
			_, err := Open(t.Context(), target, onFakeNet())
			check("open", err)
		}
		mute := func(r *doozerpb.Request) fault { return fault{drop: r.GetStatus() != nil} }
		a.nodes[0].setHook(mute)
		b.nodes[0].setHook(mute)
		_, err := Open(t.Context(), target, onFakeNet())
		check("open, where no node lists its members", err)
		a.nodes[0].setHook(nil)
		b.nodes[0].setHook(nil)
		cl := openTarget(t, target, WithoutWait())
		start := time.Now()
		_, err = cl.Set(t.Context(), "/who", nil)
		check("set", err)
		_, err = cl.Wait(t.Context(), "/who", 1)
		check("wait", err)
		for _, err := range cl.Log(t.Context(), "/who") {
			check("log", err)
		}
		if d := time.Since(start); d > 3*time.Second {
			t.Errorf("the error took %v", d)
		}
		nodes, err := cl.Status(t.Context())
		if err != nil || len(nodes) != 2 || string(nodes[0].ClusterID) == string(nodes[1].ClusterID) {
			t.Errorf("status: %+v, %v", nodes, err)
		}
	})
}

// If the target names its cluster, the client uses that cluster or none.
func TestClusterInTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newCluster(t, 1), otherCluster(t, 1)
		uri := "doozer:?ca=" + a.target() + "&ca=" + b.target() + "&cluster="
		for range 10 {
			cl := openTarget(t, uri+hex.EncodeToString(b.id))
			if f, err := cl.Get(t.Context(), "/who"); err != nil || string(f.Value) != "other" {
				t.Fatalf("got %q, %v", f.Value, err)
			}
			nodes, err := cl.Status(t.Context())
			if err != nil || len(nodes) != 2 {
				t.Fatalf("status: %+v, %v", nodes, err)
			}
			for _, n := range nodes {
				if own := n.Addr == b.target(); n.Reachable != own || errors.Is(n.Err, ErrWrongCluster) == own {
					t.Errorf("status of %s: %+v", n.Addr, n)
				}
			}
			cl.Close()
		}
		_, err := Open(t.Context(), uri+strings.Repeat("00", 16), onFakeNet())
		if !errors.Is(err, ErrWrongCluster) || errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), hex.EncodeToString(a.id)) {
			t.Errorf("a cluster that is not there: %v", err)
		}
		// A node without a cluster id does not belong to the named cluster.
		b.set(func() { b.id = nil })
		if _, err := Open(t.Context(), "doozer:?ca="+b.target()+"&cluster="+hex.EncodeToString(a.id), onFakeNet()); !errors.Is(err, ErrWrongCluster) {
			t.Errorf("a new cluster: %v", err)
		}
	})
}

// One node of three has lost its disk and founded its own cluster. Whichever node
// responds first, the client is never served by that node. It may reject the target
// at first, but then finds the other two.
func TestStrangerAmongMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newCluster(t, 3)
		a.write(&doozerpb.Op{Path: "/who", Value: []byte("ours")})
		target := a.target()
		addr := a.nodes[2].addr()
		a.nodes[2].kill()
		b := otherCluster(t, 1)
		b.nodes[0].kill()
		b.nodes[0].serve(addr)
		for range 20 {
			cl := openTarget(t, target, WithoutWait())
			poll.Until(t, "a read", func() bool {
				f, err := cl.Get(t.Context(), "/who")
				if err == nil && string(f.Value) != "ours" || err != nil && !errors.Is(err, ErrWrongCluster) {
					t.Fatalf("got %q, %v", f.Value, err)
				}
				return err == nil
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			for ev, err := range cl.Watch(ctx, "/who", Snapshot()) {
				if err != nil || string(ev.Value) != "ours" {
					t.Fatalf("a watch got %q, %v", ev.Value, err)
				}
				break
			}
			nodes, err := cl.Status(t.Context())
			if err != nil || len(nodes) != 3 {
				t.Errorf("status: %+v, %v", nodes, err)
			}
			cancel()
			cl.Close()
		}
	})
}

// A target may have other names for the nodes than the cluster, and names of nodes
// that don't respond.
func TestOtherNamesOfMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		dial := func(ctx context.Context, addr string) (net.Conn, error) {
			switch addr {
			case "a.test:1":
				addr = c.nodes[0].addr()
			case "b.test:1":
				addr = c.nodes[1].addr()
			}
			return network.Dial(ctx, addr)
		}
		for range 10 {
			cl := openTarget(t, "a.test:1,b.test:1,"+network.Free(), WithDialOptions(grpc.WithContextDialer(dial)))
			mustSet(t, cl, "/x", "1")
			cl.Close()
		}
	})
}

// After a restore, a former node of the cluster may still respond. The target is
// valid, and the client moves to the restored store as soon as it meets it.
func TestFormerNodeBesideRestoredStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, restored := newCluster(t, 1), newCluster(t, 1)
		restored.set(func() { restored.epoch = 2 })
		restored.write(&doozerpb.Op{Path: "/who", Value: []byte("restored")})
		for range 10 {
			cl := openTarget(t, old.target()+","+restored.target())
			old.set(func() { old.leader = 0 })
			old.nodes[0].setHook(func(r *doozerpb.Request) fault {
				if r.GetGet() != nil { // its consensus has no majority
					return fault{refuse: nodeError(doozerpb.Code_NO_QUORUM, "no leader")}
				}
				return fault{}
			})
			if f, err := cl.Get(t.Context(), "/who"); err != nil || string(f.Value) != "restored" || cl.Epoch() != 2 {
				t.Fatalf("got %q, %v at epoch %d", f.Value, err, cl.Epoch())
			}
			cl.Close()
		}
	})
}

// With WithoutWait, calls and watches can start before any node is running. They
// complete once a node is running.
func TestCallsWaitForTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		addr := c.nodes[0].addr()
		c.nodes[0].kill()
		cl := openTarget(t, addr, WithoutWait(), WithTimeout(time.Minute))
		time.AfterFunc(20*time.Second, func() { c.nodes[0].serve(addr) })
		start := time.Now()
		got := make(chan error, 3)
		go func() { _, err := cl.Set(t.Context(), "/a", nil); got <- err }()
		go func() {
			for _, err := range cl.WatchSteps(t.Context(), "/a", Snapshot()) {
				got <- err
				break
			}
		}()
		go func() {
			for _, err := range cl.Log(t.Context(), "/ctl/**") {
				got <- err
				break
			}
		}()
		for range cap(got) {
			if err := <-got; err != nil {
				t.Error(err)
			}
		}
		if d := time.Since(start); d < 20*time.Second || d > 25*time.Second {
			t.Errorf("done after %v", d)
		}
		cl.Close()
		c.nodes[0].kill()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		late := openTarget(t, addr, WithoutWait())
		if _, err := late.Wait(ctx, "/a", 0); !errors.Is(err, ErrUnreachable) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a wait for a store that is down: %v", err)
		}
	})
}

func TestBadTarget(t *testing.T) {
	for target, text := range map[string]string{"no-such.key": "no such file", "nonsense": "nonsense"} {
		if _, err := Open(t.Context(), target); !errors.Is(err, ErrBadTarget) || !strings.Contains(err.Error(), text) {
			t.Errorf("open %s = %v", target, err)
		}
	}
	if file := KeyFile("doozer:?ca=h1:1&key=%2Fetc%2Fweb.key"); file != "/etc/web.key" {
		t.Errorf("key file %q", file)
	}
}

// The node that provides the addresses may not know yet that the leader has moved.
// Status then gets the new address from another node.
func TestStatusFindsMovedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.write(&doozerpb.Op{Path: "/ctl/node/1/addr", Value: []byte(network.Free())})
		list, err := openTarget(t, c.target(1, 2), WithoutWait()).Status(t.Context())
		if err != nil || len(list) != 3 || list[0].Role != RoleLeader || list[0].Addr != c.nodes[0].addr() {
			t.Errorf("%+v, %v", list, err)
		}
	})
}
