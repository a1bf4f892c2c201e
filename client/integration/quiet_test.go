package integration

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// settleTime is the time within which a quiet client has one connection again.
const settleTime = 100 * time.Second

// program is a client with a watch, whose connections are counted.
type program struct {
	*client.Client
	dials, open atomic.Int32
}

type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

func startProgram(t *testing.T, c *doozertest.Cluster, target string) *program {
	t.Helper()
	p := new(program)
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := c.Dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		p.dials.Add(1)
		p.open.Add(1)
		return countedConn{conn, sync.OnceFunc(func() { p.open.Add(-1) })}, nil
	}
	db, err := client.Open(t.Context(), target, client.WithDialOptions(grpc.WithContextDialer(dial)))
	if err != nil {
		t.Fatalf("Open(%s) = %v, want success", target, err)
	}
	t.Cleanup(func() { db.Close() })
	p.Client = db
	w := db.Watcher("/config")
	if err := w.Start(t.Context()); err != nil {
		t.Fatalf("Start = %v, want success", err)
	}
	go func() { _, _ = w.Next(t.Context()) }() // the file never changes
	return p
}

// node returns the name of the node that p's calls go to.
func (p *program) node(t *testing.T) string {
	t.Helper()
	self, err := p.Self(t.Context())
	if err != nil {
		t.Fatalf("Self = %v, want success", err)
	}
	return self.Name
}

func (p *program) want(t *testing.T, when string, n *doozertest.Node, conns int32) {
	t.Helper()
	node := p.node(t)
	if open := p.open.Load(); node != n.Name() || open != conns {
		t.Errorf("%s: calls go to %s with %d connections, want %s with %d", when, node, open, n.Name(), conns)
	}
}

func followerOf(c *doozertest.Cluster) *doozertest.Node {
	nodes := c.Nodes()
	return nodes[(slices.Index(nodes, c.Leader())+1)%len(nodes)]
}

func TestQuietProgramsSpread(t *testing.T) {
	need.Slow(t)
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		programs := make([]*program, 50) // chance leaves a node empty in one of 10^8 runs
		for i := range programs {
			programs[i] = startProgram(t, c, c.URI())
			s, err := session.Open(t.Context(), programs[i].Client)
			if err != nil {
				t.Fatalf("session.Open = %v, want success", err)
			}
			defer s.Close()
		}
		synctest.Sleep(session.DefaultTTL)
		byNode := map[string]int{}
		for _, p := range programs {
			byNode[p.node(t)]++
			if dials := p.dials.Load(); dials != 1 {
				t.Errorf("a program has opened %d connections, want 1", dials)
			}
		}
		if len(byNode) != len(c.Nodes()) {
			t.Errorf("the programs are at %v, want some at each node", byNode)
		}
	})
}

func TestSecondConnectionComesAndGoes(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		follower := followerOf(c)
		programs := map[string]*program{}
		start := func(name string) *client.Client {
			programs[name] = startProgram(t, c, follower.Addr())
			return programs[name].Client
		}
		busy := start("many calls")
		for range 32 {
			mustWrite(t, busy, "/a", nil)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := start("a short deadline").Rev(ctx); err != nil {
			t.Fatalf("Rev = %v, want success", err)
		}
		release := holdLock(t, start("a short TTL"), 3*time.Second)
		synctest.Sleep(time.Millisecond)
		for name, p := range programs {
			p.want(t, "with "+name, c.Leader(), 2)
		}

		release()
		synctest.Sleep(settleTime)
		for name, p := range programs {
			p.want(t, "long after "+name, follower, 1)
		}
	})
}

// The watch leaves a follower whose disk hangs, so the calls don't return there.
func TestOneConnectionAfterFault(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		follower := followerOf(c)
		p := startProgram(t, c, follower.Addr())
		follower.HangDisk()
		mustWrite(t, p.Client, "/a", nil)
		synctest.Sleep(settleTime)
		p.want(t, "after the fault", c.Leader(), 1)
	})
}

func TestQuietProgramSurvivesItsNode(t *testing.T) {
	faults := map[string]func(*doozertest.Node){
		"killed":    (*doozertest.Node).Crash,
		"frozen":    (*doozertest.Node).Freeze,
		"cut off":   (*doozertest.Node).Isolate,
		"hung disk": (*doozertest.Node).HangDisk,
		"slow disk": func(n *doozertest.Node) { n.SlowDisk(3 * time.Second) },
	}
	for name, inject := range faults {
		t.Run(name, func(t *testing.T) {
			if name != "killed" {
				need.Slow(t)
			}
			doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
				const ttl = 9 * time.Second // the shortest with one connection
				follower := followerOf(c)
				writer := startProgram(t, c, follower.Addr())
				mustWrite(t, writer.Client, "/a", nil)
				holder := startProgram(t, c, follower.Addr())
				release := holdLock(t, holder.Client, ttl)
				defer release()
				synctest.Sleep(time.Second)
				holder.want(t, "before the fault", follower, 1)

				inject(follower)
				began := time.Now()
				_, err := writer.Set(t.Context(), "/once", nil, client.IfMissing())
				if took := time.Since(began); err != nil || took > 700*time.Millisecond {
					t.Errorf("Set = %v after %v, want success within 700ms", err, took)
				}
				time.Sleep(ttl)
			})
		})
	}
}

// A busy program that began at a follower has a spare connection when the leader dies.
// Quiet programs have none.
func TestOutageWithOneConnection(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		c.SlowClients(doozertest.Link{Delay: 5 * time.Millisecond})
		leader := c.Leader()
		began := time.Now()
		openAt(t, c, leader)
		handshake := time.Since(began)

		busy := startProgram(t, c, followerOf(c).Addr())
		poll.Until(t, "calls go to the leader", func() bool { return busy.node(t) == leader.Name() })
		programs := []*program{busy}
		for _, n := range c.Nodes() {
			programs = append(programs, startProgram(t, c, n.Addr()))
		}
		for _, p := range programs {
			mustWrite(t, p.Client, "/a", nil)
		}

		began = time.Now()
		leader.Crash()
		outages := make([]time.Duration, len(programs))
		var wg sync.WaitGroup
		for i, p := range programs {
			wg.Go(func() {
				if _, err := p.Set(t.Context(), "/a", nil); err != nil {
					t.Errorf("Set = %v, want success", err)
				}
				outages[i] = time.Since(began)
			})
		}
		wg.Wait()
		t.Logf("a handshake takes %v, and the outages are %v", handshake, outages)
		if got, want := slices.Max(outages), outages[0]+handshake; got > want {
			t.Errorf("the longest outage is %v, want at most %v", got, want)
		}
	})
}
