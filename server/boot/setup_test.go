package boot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/memory"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/membership"
	"github.com/doozer-store/doozer/store"
)

func (n *Node) level() (level int) {
	n.machine.View(func(st *store.Store) { level = ctl.Level(st) })
	return level
}

// TestFirstWrite sends a write to a cluster that is not founded yet. The write must
// follow all writes of the cluster itself, and diagnosis must work meanwhile.
func TestFirstWrite(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		start := func(name string) {
			cfg := c.config(name)
			cfg.History = 5000
			c.startWith(name, cfg)
		}
		start("b")
		b := c.dial(c.nodes["b"])
		first := make(chan int64, 1)
		go func() {
			r, err := b.Set(ctx, &doozerpb.SetRequest{Path: "/x"})
			if err != nil {
				t.Error(err)
			}
			first <- r.GetRev()
		}()
		if r, err := b.Status(ctx, &doozerpb.StatusRequest{}); err != nil || r.NotReady == "" {
			t.Errorf("status before the founding: %v, %v", r, err)
		}
		if _, err := b.Rev(ctx, &doozerpb.RevRequest{Local: true}); status.Code(err) != codes.Unavailable {
			t.Errorf("local read before the founding: %v, want Unavailable", err)
		}
		start("a")
		start("c")
		if rev := <-first; rev != 3+3 {
			t.Errorf("the first write has rev %d, want 6", rev)
		}
		n := c.nodes["b"]
		if s := n.settings(); n.clusterID() == nil || s.History != 5000 || n.level() != membership.NewestLevel || (s.Size > 0) != (memory.Usable() > 0) {
			t.Errorf("after the first write: level %d, settings %+v", n.level(), s)
		}
		c.ready()
		if r, err := b.Rev(ctx, &doozerpb.RevRequest{}); r.GetHeader().GetRev() != 6 {
			t.Errorf("the cluster wrote after the first write: %v, %v", r, err)
		}
		conn := c.conn(n)
		poll.Retry(t, "the health service reports SERVING", func() error {
			r, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
			if r.GetStatus() != healthpb.HealthCheckResponse_SERVING {
				return fmt.Errorf("%v, %v", r, err)
			}
			return nil
		})
	})
}

// TestMemberFailsAfterFounding covers a first member that takes part in the founding
// but never publishes its files. The majority serves without it, and
// does not wait again after a restart.
func TestMemberFailsAfterFounding(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		cfg := c.config("c")
		c.startWith("c", cfg)
		c.nodes["c"].cancel() // stops its registrar; it still accepts peers and votes
		c.start("a", "b")
		a := c.nodes["a"]
		poll.Retry(t, "a reports why it is not ready", func() error {
			if why := a.member.NotReady(); !strings.Contains(why, "id and settings") {
				return errors.New(why)
			}
			return nil
		})
		c.stop("c")
		if err := c.trySet("a", "/x", "1"); err != nil {
			t.Fatal(err)
		}
		if a.clusterID() == nil || a.level() != membership.NewestLevel {
			t.Errorf("without c: id %x, level %d", a.clusterID(), a.level())
		}
		c.ready()
		c.stop("b")
		c.start("b")
		if !c.nodes["b"].setupQueue.open.Load() {
			t.Error("calls wait at a restarted node")
		}
		c.start("c")
		c.ready()
	})
}

// TestReady checks the errors of Ready, and that it waits for the files of a node
// that joins.
func TestReady(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a")
		a := c.nodes["a"]
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := a.Ready(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "missing: b at") {
			t.Errorf("alone: %v", err)
		}
		c.stop("a")
		if err := a.Ready(t.Context()); err == nil {
			t.Error("a stopped node is ready")
		}
		c.start("a", "b", "c")
		c.startWith("d", c.joining("d", "d", c.nodes["a"].Addr())) // waits for the setup too
		c.ready()
		d := c.nodes["d"]
		if addr, _ := d.file(ctl.Path(4, "addr")); addr != d.Addr() || d.level() != membership.NewestLevel {
			t.Errorf("the node that joined has the address %q and level %d", addr, d.level())
		}
	})
}

// TestLeaderNotReached checks that a client that can't reach the leader learns from
// the other nodes who leads, and how far the members are.
func TestLeaderNotReached(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		cfg := c.config("a")
		cfg.Advertise = c.addr() // nothing listens there
		c.startWith("a", cfg)
		c.start("b", "c")
		c.ready()
		poll.Retry(t, "a leads", func() error {
			l := c.nodes["a"].consensus.Leader()
			if l == 1 {
				return nil
			}
			if l != 0 {
				_ = c.nodes[c.nodes["a"].id.Members[l-1]].consensus.TransferLeadership(t.Context()) // until a leads
			}
			return fmt.Errorf("node %d does", l)
		})
		db := c.open(c.nodes["b"].Addr()+","+c.nodes["c"].Addr(), client.WithoutWait())
		poll.Retry(t, "b knows how far a is", func() error {
			list, err := db.Status(t.Context())
			told := func(m client.Member) bool { return m.ID == 1 && m.Match != 0 }
			if len(list) != 3 || list[0].Reachable || !list[1].Reachable || list[1].Leader != 1 || !slices.ContainsFunc(list[1].Members, told) {
				return fmt.Errorf("%+v, %v", list, err)
			}
			return nil
		})
	})
}
