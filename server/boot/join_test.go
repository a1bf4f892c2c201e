package boot

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/membership"
	"github.com/doozer-store/doozer/store"
)

// joining returns the configuration of a new node that joins with an empty
// directory.
func (c *testCluster) joining(name, dir, by string) Config {
	cfg := c.config(name)
	cfg.DataDir = filepath.Join(c.dir, dir)
	cfg.Cluster = ""
	cfg.Join = by
	cfg.PeerListen = c.addr()
	cfg.SwapAfter = time.Second
	return cfg
}

// startImpatient starts nodes that replace a silent voter after a second.
func (c *testCluster) startImpatient(names ...string) {
	c.t.Helper()
	for _, name := range names {
		cfg := c.config(name)
		cfg.SwapAfter = time.Second
		c.startWith(name, cfg)
	}
}

// role waits until a node has a role in /ctl; "" means that its files are removed.
func (c *testCluster) role(at string, id int, want string) {
	c.t.Helper()
	poll.Retry(c.t, fmt.Sprintf("node %d: role %q", id, want), func() error {
		if v, _ := c.get(at, fmt.Sprintf("/ctl/node/%d/role", id)); v != want {
			return fmt.Errorf("%q; %s", v, c.nodes[at].member.Change())
		}
		return nil
	})
}

func (c *testCluster) wish(at string, r *doozerpb.WishRequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err := c.nodes[at].member.Wish(ctx, "ann", r)
	if err != nil {
		return errors.New(err.Message)
	}
	return nil
}

// TestReplaceDeadNode checks that a new node with a dead node's name replaces it,
// and that the old node is refused for good.
func TestReplaceDeadNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startImpatient("a", "b", "c")
		c.set("a", "/x", "1")
		c.ready()

		_, err := Start(c.joining("c", "c2", c.nodes["a"].Addr()))
		if err == nil || !strings.Contains(err.Error(), "c runs at") {
			t.Fatalf("a second c: %v, want a refusal with its address", err)
		}

		old := c.config("c")
		c.stop("c")
		c.startWith("c2", c.joining("c", "c2", c.nodes["a"].Addr()))
		c.role("a", 4, ctl.Voter)
		c.role("a", 3, "")
		if err := c.wish("a", &doozerpb.WishRequest{Wish: &doozerpb.WishRequest_Remove{Remove: "c"}}); err == nil ||
			!strings.Contains(err.Error(), "ID 3 has already been removed") {
			t.Errorf("remove c after the replacement: %v", err)
		}
		c.stop("b") // a and the new node are the majority
		c.set("c2", "/x", "2")
		if v, err := c.get("a", "/x"); v != "2" || err != nil {
			t.Errorf("/x is %q, %v", v, err)
		}

		c.startWith("c", old)
		if err := c.exit("c"); !errors.Is(err, ErrRemoved) || !strings.Contains(err.Error(), "c was replaced") {
			t.Errorf("the replaced node failed with: %v", err)
		}
		if _, err := Start(old); !errors.Is(err, ErrRemoved) {
			t.Errorf("second start of the replaced node: %v", err)
		}
	})
}

// TestWipedMemberJoins checks that a first member without its data is refused, and
// that it can return by adding only --join.
func TestWipedMemberJoins(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startImpatient("a", "b", "c")
		c.ready()
		c.stop("c")
		cfg := c.config("c")
		if err := os.RemoveAll(cfg.DataDir); err != nil {
			t.Fatal(err)
		}
		c.startWith("c", cfg)
		if c.exit("c") == nil {
			t.Error("the wiped node ended without an error")
		}
		cfg.Listen = c.addr()
		cfg.Join = c.nodes["a"].Addr()
		c.startWith("c", cfg)
		c.role("a", 4, ctl.Voter)
		c.stop("c")
		c.startWith("c", cfg) // must keep its new data and not join again
		if id := c.nodes["c"].id.ID; id != 4 {
			t.Errorf("c has id %d after a restart", id)
		}
	})
}

// TestJoinWithCluster covers new nodes that are started with the --cluster of the
// first members. The list does not contain the new node, or contains the address of
// the node that it replaces.
func TestJoinWithCluster(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startImpatient("a", "b", "c")
		cfg := c.joining("d", "d", c.nodes["a"].Addr())
		cfg.Cluster = c.spec
		c.startWith("d", cfg)
		c.role("a", 4, ctl.Standby)
		c.stop("d")
		cfg.PeerListen = c.addr()
		c.startWith("d", cfg)
		c.waitKnown([]string{"a", "b", "c", "d"})

		c.stop("c")
		cfg = c.joining("c", "c2", c.nodes["a"].Addr())
		cfg.Cluster = c.spec
		for range 2 {
			c.startWith("c", cfg)
			c.waitKnown([]string{"a", "b", "c", "d"})
			c.stop("c")
		}
	})
}

// TestJoinRefusals checks that nothing is written until the new node was reached at
// both of its addresses.
func TestJoinRefusals(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startImpatient("a", "b", "c")
		c.ready()
		by := c.nodes["a"].Addr()
		for _, row := range []struct {
			name   string
			change func(*Config)
			want   string
		}{
			{"no name", func(cfg *Config) { cfg.Name = "" }, "--name is missing"},
			{"a name in use", func(cfg *Config) { cfg.Name = "b" }, "b runs at"},
			{"clients can't call back", func(cfg *Config) { cfg.Advertise = c.addr() }, "correct its --listen or --advertise"},
			{"peers can't call back", func(cfg *Config) { cfg.PeerAdvertise = c.addr() }, "correct its --peer-listen or --peer-advertise"},
			{"the port for peers", func(cfg *Config) { cfg.Join = c.nodes["a"].PeerAddr() }, "use its client address"},
			{"the address of another", func(cfg *Config) { cfg.Advertise = c.nodes["b"].Addr() }, "another node, not the new one, answers"},
		} {
			cfg := c.joining("d", "d", by)
			row.change(&cfg)
			if _, err := Start(cfg); err == nil || !strings.Contains(err.Error(), row.want) {
				t.Errorf("%s: %v, want %q", row.name, err, row.want)
			}
		}
		if v, err := c.get("a", "/ctl/cluster/last-id"); err == nil {
			t.Errorf("an id was assigned: %s", v)
		}
		for _, row := range []struct {
			wish *doozerpb.WishRequest
			want string
		}{
			{&doozerpb.WishRequest{Wish: &doozerpb.WishRequest_Size{Size: 4}}, "1, 3 or 5 nodes that vote"},
			{&doozerpb.WishRequest{Wish: &doozerpb.WishRequest_Remove{Remove: "x"}}, `no node "x"`},
			{&doozerpb.WishRequest{Wish: &doozerpb.WishRequest_Swap{Swap: &doozerpb.Swap{Out: "a", In: "b"}}}, "b votes already"},
			{&doozerpb.WishRequest{}, "no wish"},
		} {
			if err := c.wish("a", row.wish); err == nil || !strings.Contains(err.Error(), row.want) {
				t.Errorf("%v: %v, want %q", row.wish, err, row.want)
			}
		}
	})
}

// stallingProxy forwards connections to a node's peer port. While it is stalled,
// all connections stay open, as if the other process were suspended.
type stallingProxy struct {
	addr, to string
	flow     sync.RWMutex // locked while stalled

	mu    sync.Mutex
	conns []net.Conn
}

func newStallingProxy(t *testing.T) *stallingProxy {
	lis := loopback.Listen(t)
	p := &stallingProxy{addr: lis.Addr().String(), to: loopback.Addr(t)}
	go func() { // until the listener is closed
		for {
			in, err := lis.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", p.to)
			if err != nil {
				_ = in.Close()
				continue
			}
			p.mu.Lock()
			p.conns = append(p.conns, in, out)
			p.mu.Unlock()
			go p.forward(in, out)
			go p.forward(out, in)
		}
	}()
	t.Cleanup(func() {
		_ = lis.Close()
		p.reset()
	})
	return p
}

func (p *stallingProxy) forward(to, from net.Conn) {
	defer to.Close()
	for buf := make([]byte, 1<<16); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		p.flow.RLock()
		_, err = to.Write(buf[:n])
		p.flow.RUnlock()
		if err != nil {
			return
		}
	}
}

func (p *stallingProxy) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
	p.conns = nil
}

// TestRemovedStandby suspends the connections of a standby while it is removed. The
// standby never forgets its leader, but must exit when the connections are back.
func TestRemovedStandby(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	c := overTCP(t)
	toA, toD := newStallingProxy(t), newStallingProxy(t)
	a := c.config("a")
	a.Cluster = ""
	a.PeerListen = toA.to
	a.PeerAdvertise = toA.addr
	a.SwapAfter = time.Second
	c.startWith("a", a)
	d := c.joining("d", "d", c.nodes["a"].Addr())
	d.PeerListen = toD.to
	d.PeerAdvertise = toD.addr
	d.ElectionTimeout = DefaultElectionTimeout
	c.startWith("d", d)
	c.role("d", 2, ctl.Standby)

	toA.flow.Lock()
	toD.flow.Lock()
	if err := c.wish("a", &doozerpb.WishRequest{Wish: &doozerpb.WishRequest_Remove{Remove: "d"}}); err != nil {
		t.Error(err)
	}
	c.role("a", 2, "")
	toA.reset()
	toD.reset()
	toA.flow.Unlock()
	toD.flow.Unlock()
	if err := c.exit("d"); !errors.Is(err, ErrRemoved) || !strings.Contains(err.Error(), "d was removed by ann") {
		t.Errorf("the removed standby failed with: %v", err)
	}
}

// TestWhoRemoved checks that a removed node reports who removed it.
func TestWhoRemoved(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		a := c.nodes["a"]
		c.startWith("d", c.joining("d", "d", a.Addr()))
		c.role("d", 4, ctl.Standby)
		if err := c.wish("a", &doozerpb.WishRequest{Wish: &doozerpb.WishRequest_Remove{Remove: "d"}}); err != nil {
			t.Fatal(err)
		}
		if err := c.exit("d"); !errors.Is(err, ErrRemoved) || !strings.Contains(err.Error(), "d was removed by ann") {
			t.Errorf("the removed node failed with: %v", err)
		}
	})
}

// TestNewerLevel checks that a node stops, and does not start again, if it does not
// support the level of its cluster.
func TestNewerLevel(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		level := func(n uint32) error {
			return c.wish("a", &doozerpb.WishRequest{Wish: &doozerpb.WishRequest_Level{Level: n}})
		}
		if err := level(membership.NewestLevel); err != nil {
			t.Errorf("the current level: %v", err)
		}
		if err := level(membership.NewestLevel + 1); err == nil || !strings.Contains(err.Error(), "speaks up to level") {
			t.Errorf("a level that no node supports: %v", err)
		}
		// A newer version would have written this.
		cmd := &store.Command{Kind: store.System, Ops: []store.Op{{Path: "/ctl/cluster/level", Value: []byte("9")}}}
		if err := c.nodes["a"].propose(cmd); err != nil {
			t.Fatal(err)
		}
		if err := c.exit("a"); !strings.Contains(err.Error(), "the cluster has level 9") {
			t.Errorf("a stopped with %q, want the level named", err)
		}
		if _, err := Start(c.config("a")); err == nil || !strings.Contains(err.Error(), "the cluster has level 9") {
			t.Errorf("started in a cluster of level 9: %v", err)
		}
	})
}

// TestJoinSpeaksLevel checks that a node that does not support the cluster's level
// is rejected before anything is written, and that the error has a remedy.
func TestJoinSpeaksLevel(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		for _, row := range []struct {
			name           string
			cluster        int
			newest, oldest uint32
			want           string // part of the rejection; "" for none
		}{
			{"a node of before the field, in a cluster of before levels", 1, 0, 0, ""},
			{"the same level", 1, 1, 1, ""},
			{"a newer node that speaks the level", 1, 2, 1, ""},
			{"a newer one that does not", 1, 3, 2, "the cluster has level 1, and doozerd v0 needs level 2: use an older one, such as test"},
			{"a node of before the field, in a newer cluster", 2, 0, 0,
				"the cluster has level 2, and doozerd v0 speaks up to level 1: use a newer one, such as test"},
			{"an older node", 3, 2, 1, "speaks up to level 2: use a newer one"},
			{"a node that speaks both", 2, 2, 1, ""},
		} {
			cmd := &store.Command{Kind: store.System, Ops: []store.Op{{Path: "/ctl/cluster/level", Value: []byte(strconv.Itoa(row.cluster))}}}
			if err := c.nodes["a"].propose(cmd); err != nil {
				t.Fatal(err)
			}
			// Nothing listens at the addresses in the request. So a node with a
			// suitable level is rejected too, but with another error.
			r := &doozerpb.JoinRequest{
				Name:        "d",
				Incarnation: make([]byte, 16),
				Version:     "v0",
				Addr:        c.addr(),
				PeerAddr:    c.addr(),
				Level:       row.newest,
				OldestLevel: row.oldest,
			}
			_, e := c.nodes["a"].member.Join(t.Context(), "ann", r)
			want := row.want
			if want == "" {
				want = "can't be dialled back"
			}
			if !strings.Contains(e.GetMessage(), want) {
				t.Errorf("%s: rejected with %q, want %q", row.name, e.GetMessage(), want)
			}
		}
	})
}
