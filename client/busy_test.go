package client

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// atLeader returns a client whose calls go to node 1, and which knows all members.
func (c *fakeCluster) atLeader(t *testing.T, opts ...Option) *Client {
	t.Helper()
	cl := openTarget(t, c.target(0), opts...)
	mustSet(t, cl, "/x", "1")
	time.Sleep(time.Second)
	return cl
}

// stall freezes nodes for d, in the background.
func stall(d time.Duration, nodes ...*fakeNode) {
	for _, n := range nodes {
		n.lis.freeze()
		time.AfterFunc(d, n.lis.thaw)
	}
}

// stallAll freezes all nodes for d. The first one continues a moment before the others.
func (c *fakeCluster) stallAll(d time.Duration) {
	stall(d-time.Millisecond, c.nodes[0])
	stall(d, c.nodes[1:]...)
}

// timeOfSet returns the duration of a write.
func timeOfSet(t *testing.T, cl *Client) time.Duration {
	t.Helper()
	start := time.Now()
	mustSet(t, cl, "/x", "1")
	return time.Since(start)
}

// Failures of nodes don't slow down the next failover, even if two of five nodes
// hang at once.
func TestFailoverStaysFast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		cl := c.atLeader(t)
		c.nodes[0].lis.freeze()
		c.nodes[1].lis.freeze()
		c.set(func() { c.leader = 3 })
		if d := timeOfSet(t, cl); d > 900*time.Millisecond {
			t.Errorf("a write took %v after two nodes hung", d)
		}
		poll.Until(t, "at the leader", func() bool { return c.nodeOf(t, cl).id == 3 })
		c.nodes[1].kill()
		c.nodes[2].lis.freeze()
		c.set(func() { c.leader = 4 })
		if d := timeOfSet(t, cl); d > 900*time.Millisecond {
			t.Errorf("a write took %v after the next leader hung", d)
		}
	})
}

// A hung node doesn't delay the return to nodes that were down.
func TestHungNodeAmongDeadOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.atLeader(t)
		c.nodes[2].lis.freeze()
		c.nodes[1].kill()
		c.nodes[0].kill()
		time.Sleep(time.Minute)
		c.nodes[0].serve(c.nodes[0].addr())
		if d := timeOfSet(t, cl); d > 2600*time.Millisecond {
			t.Errorf("a write took %v after the leader returned", d)
		}
	})
}

// However late all nodes respond, a client sends fewer requests than before, and not
// more as time passes. It has at most one connection to each node, sends no write
// twice, and keeps its own connection.
func TestLateResponses(t *testing.T) {
	type load struct{ requests, dials, writes, sent int }
	for _, ms := range []time.Duration{300, 600, 1200, 1800, 3000, 8000} {
		late := ms * time.Millisecond
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 5)
			d := newDialer()
			var sent atomic.Int64
			for _, n := range c.nodes {
				n.setHook(func(r *doozerpb.Request) fault {
					if r.GetSet() != nil {
						sent.Add(1)
					}
					return fault{}
				})
			}
			cl := c.open(t, d.option(), WithTimeout(time.Hour))
			time.Sleep(time.Second)
			change := follow(t, cl)
			total := func() (l load) {
				for _, n := range c.nodes {
					l.requests += int(n.calls.Load())
				}
				l.dials, _ = d.count(c.nodes...)
				l.sent = int(sent.Load())
				return l
			}
			// minute writes ten times a second, or as often as the responses allow.
			minute := func(late time.Duration) load {
				before := total()
				writes := 0
				for start := time.Now(); time.Since(start) < time.Minute; writes++ {
					if late > 0 {
						c.stallAll(late)
					}
					change()
					time.Sleep(100 * time.Millisecond)
				}
				after := total()
				return load{after.requests - before.requests, after.dials - before.dials, writes, after.sent - before.sent}
			}
			healthy, first := minute(0), minute(late)
			minute(late)
			third := minute(late)
			t.Logf("late by %v: healthy %+v, first minute %+v, third %+v", late, healthy, first, third)
			chance := first.requests / 4
			if late > 2*time.Second { // attempts time out, and random pauses may fit one more round into each stall
				chance = len(c.nodes) * first.writes
			}
			if first.requests > healthy.requests || third.requests > first.requests+chance {
				t.Errorf("late by %v: the requests have grown", late)
			}
			if dials, _ := d.count(c.nodes[0]); dials != 1 || first.sent != first.writes {
				t.Errorf("late by %v: the client has repeated writes or left the leader", late)
			}
			// A connection is replaced after three attempts of two seconds.
			if limit := len(c.nodes) * 60 / 6; max(first.dials, third.dials) > limit || late < 2*time.Second && third.dials > 1 {
				t.Errorf("late by %v: too many new connections", late)
			}
			if _, open := d.count(c.nodes...); open > len(c.nodes) {
				t.Errorf("late by %v: %d connections are open", late, open)
			}

			synctest.Sleep(3 * idleConnTimeout)
			if _, open := d.count(c.nodes...); open > 2 {
				t.Errorf("late by %v: %d connections remain open", late, open)
			}
		})
	}
}

// A client that has one address for all nodes, as behind a load balancer, connects again
// within pipe.MaxSilence if its connection hangs.
func TestHungNodeBehindOneAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		var behind atomic.Int32
		balance := func(ctx context.Context, _ string) (net.Conn, error) {
			return network.Dial(ctx, c.nodes[behind.Load()].addr())
		}
		cl := openTarget(t, "doozer:?stay=named&ca=127.0.0.1:1", WithDialOptions(grpc.WithContextDialer(balance)))
		change := follow(t, cl)
		change()
		c.nodes[0].lis.freeze()
		behind.Store(1)
		start := time.Now()
		change()
		if time.Since(start) > pipe.MaxSilence {
			t.Errorf("a write and its event took %v", time.Since(start))
		}
	})
}

// Watches that exceed the streams of one connection go to another node, and leave the
// other streams alone.
func TestTooManyStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		d := newDialer()
		n := c.nodes[0]
		n.kill()
		n.serve(n.addr(), grpc.MaxConcurrentStreams(3))
		cl := c.atLeader(t, d.option())
		for range 4 {
			w := cl.Watcher("/x", Snapshot())
			defer w.Close()
			if _, err := w.Next(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Sleep(time.Minute)
		if dials, open := d.count(c.nodes...); dials != 2 || open != 2 {
			t.Errorf("%d connections, of which %d are open; want one to each node", dials, open)
		}
	})
}

// A program that only watches keeps its connection while the marks of all nodes are late.
func TestLateProgressMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		d := newDialer()
		change := follow(t, c.atLeader(t, d.option()))
		for _, ms := range []time.Duration{2700, 3800} {
			change() // the silence begins now
			c.stallAll(ms * time.Millisecond)
			time.Sleep((ms + 100) * time.Millisecond)
		}
		change()
		if dials, _ := d.count(c.nodes[0]); dials != 1 {
			t.Errorf("%d connections, want only the first", dials)
		}
	})
}

// A watch waits for its start as long as its node responds to pings, also if no node
// has a majority. It leaves when another node has one.
func TestWatchStartsAtBusyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		d := newDialer()
		cl := c.atLeader(t, d.option())
		c.nodes[0].holdsWatches.Store(true)
		w := cl.Watcher("/x")
		defer w.Close()
		started := make(chan error, 1)
		go func() { started <- w.Start(t.Context()) }()
		synctest.Sleep(7 * time.Second)
		if dials, _ := d.count(c.nodes...); dials != 1 {
			t.Errorf("%d connections, want only the first", dials)
		}
		c.set(func() { c.age = 5000 })
		synctest.Sleep(7 * time.Second)
		if len(started) > 0 {
			t.Fatalf("the watch has left its node: %v", <-started)
		}
		c.nodes[0].age.Store(5000)
		c.set(func() { c.age, c.leader = 0, 2 })
		begin := time.Now()
		if err := <-started; err != nil || time.Since(begin) > 1500*time.Millisecond {
			t.Errorf("%v after the other nodes had a majority: %v", time.Since(begin), err)
		}
	})
}

// A watch that starts at a hung node leaves it as quickly as a call.
func TestWatchStartsAtHungNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.atLeader(t)
		c.nodes[0].lis.freeze()
		c.set(func() { c.leader = 2 })
		start := time.Now()
		follow(t, cl)
		if d := time.Since(start); d > 900*time.Millisecond {
			t.Errorf("the watch started after %v", d)
		}
	})
}

// A watch accepts fewer progress marks when its node becomes crowded, and leaves a
// hung node that much later. One watch that needs its marks keeps the client quick.
func TestFewerProgressMarks(t *testing.T) {
	for _, tt := range []struct {
		name         string
		first, later time.Duration // interval that the node wants
		opts         []WatchOption // of a second watch
		min, max     time.Duration // until the watches leave the hung node
	}{
		{"none", 0, 0, nil, 1800 * time.Millisecond, 2800 * time.Millisecond},
		{"crowded", 5 * time.Second, 5 * time.Second, nil, 5800 * time.Millisecond, 10800 * time.Millisecond},
		{"crowded later", 0, 5 * time.Second, nil, 5800 * time.Millisecond, 10800 * time.Millisecond},
		{"no longer crowded", 5 * time.Second, 0, nil, 1800 * time.Millisecond, 2800 * time.Millisecond},
		{"too long", 0, time.Hour, nil, 5800 * time.Millisecond, 10800 * time.Millisecond},
		{"Progress", 0, 5 * time.Second, []WatchOption{Progress(func(int64) {})}, 1800 * time.Millisecond, 2800 * time.Millisecond},
		{"Resynced", 0, 5 * time.Second, []WatchOption{Resynced(func(_, _ int64) {})}, 5800 * time.Millisecond, 10800 * time.Millisecond},
		{"NoResync", 0, 5 * time.Second, []WatchOption{NoResync()}, 1800 * time.Millisecond, 2800 * time.Millisecond},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 2)
				d := newDialer()
				c.nodes[0].progressMs.Store(uint32(tt.first.Milliseconds()))
				cl := c.atLeader(t, d.option())
				follow(t, cl)
				follow(t, cl, tt.opts...)
				c.nodes[0].progressMs.Store(uint32(tt.later.Milliseconds()))
				synctest.Sleep(40 * time.Second) // the next read of the members is 20 s away
				if dials, _ := d.count(c.nodes...); dials != 1 {
					t.Fatalf("%d connections at a healthy node", dials)
				}
				c.nodes[0].lis.freeze()
				start := time.Now()
				for dials := 0; dials == 0; dials, _ = d.count(c.nodes[1]) {
					time.Sleep(10 * time.Millisecond)
				}
				if took := time.Since(start); took < tt.min || took > tt.max+100*time.Millisecond {
					t.Errorf("the watches left after %v, want %v to %v", took, tt.min, tt.max)
				}
			})
		})
	}
}

// A crowded node confirms the copy of a Follower every five seconds, and Age shows that.
func TestFollowAtACrowdedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		f, err := Follow(t.Context(), c.atLeader(t), "/app/*")
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		for _, interval := range []time.Duration{5 * time.Second, time.Second} {
			c.nodes[0].progressMs.Store(uint32(interval.Milliseconds()))
			synctest.Sleep(10 * time.Second)
			var oldest time.Duration
			for range 100 {
				synctest.Sleep(100 * time.Millisecond)
				oldest = max(oldest, f.Age())
			}
			if oldest < interval*8/10 || oldest > interval {
				t.Errorf("with a mark every %v, the age has reached %v", interval, oldest)
			}
		}
	})
}

// Clients that need a new leader leave a crowded node one by one. That node forwards
// their calls meanwhile.
func TestCrowdMovesSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 30
		c := newCluster(t, 2)
		c.nodes[0].progressMs.Store(5000)
		var all []*Client
		for range clients {
			cl, err := Open(t.Context(), c.target(0), onFakeNet(), WithTimeout(time.Second))
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			all = append(all, cl)
		}
		c.set(func() { c.leader = 2 })
		for _, cl := range all {
			if d := timeOfSet(t, cl); d > 0 {
				t.Errorf("a write took %v", d)
			}
		}
		synctest.Sleep(3 * time.Second)
		if moved := c.nodes[1].dos.Load(); moved > clients/2 {
			t.Errorf("%d of %d clients moved within three seconds", moved, clients)
		}
		for range 4 {
			for _, cl := range all {
				mustSet(t, cl, "/x", "1")
			}
			synctest.Sleep(30 * time.Second)
		}
		if moved := c.nodes[1].dos.Load(); moved != clients {
			t.Errorf("%d of %d clients moved within two minutes", moved, clients)
		}
	})
}

// A late write makes a client leave a crowded follower at once only if reads are late too.
func TestCrowdStaysDuringSlowCommit(t *testing.T) {
	for _, behind := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2)
			c.nodes[1].progressMs.Store(2000)
			cl := openTarget(t, c.target(1))
			time.Sleep(time.Minute)
			c.nodes[1].setHook(func(r *doozerpb.Request) fault {
				return fault{drop: r.GetSet() != nil || behind && r.GetRev() != nil}
			})
			moved := make(chan bool, 1)
			time.AfterFunc(2*time.Second, func() { moved <- c.nodes[0].dos.Load() > 0 })
			mustSet(t, cl, "/x", "1")
			if got := <-moved; got != behind {
				t.Errorf("follower behind %v: moved within 2s = %v, want %v", behind, got, behind)
			}
		})
	}
}

// Open waits for nodes that accept no connections, or don't respond on them.
func TestOpenWaitsForBusyNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		d := newDialer()
		start := time.Now()
		fullQueue := func(ctx context.Context, addr string) (net.Conn, error) {
			if time.Since(start) < 5*time.Second {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return network.Dial(ctx, addr)
		}
		c.open(t, WithDialOptions(grpc.WithContextDialer(fullQueue))).Close()

		const busy = 19 * time.Second
		stall(busy, c.nodes...)
		whileBusy := make(chan int, 1)
		time.AfterFunc(busy-time.Millisecond, func() {
			dials, _ := d.count(c.nodes...)
			whileBusy <- dials
		})
		if _, err := Open(t.Context(), c.target(), onFakeNet()); !isAll(err, ErrUnreachable, context.DeadlineExceeded) {
			t.Errorf("open of nodes that are silent until the deadline = %v", err)
		}
		mustSet(t, c.open(t, d.option()), "/x", "1")
		if dials := <-whileBusy; dials > 9 {
			t.Errorf("%d connections while the nodes were busy", dials)
		}
	})
}

// Clients that are shed wait at least as long as the node says.
// They don't come back together, and they reuse their connections.
func TestShedClientsComeBackLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 20
		c := newCluster(t, 1)
		d := newDialer()
		n := c.nodes[0]
		n.shedding.Store(true)
		var mu sync.Mutex
		var opened []time.Duration
		var wg sync.WaitGroup
		start := time.Now()
		for range clients {
			wg.Go(func() {
				cl, err := Open(t.Context(), c.target(), d.option())
				if err != nil {
					t.Error(err)
					return
				}
				cl.Close()
				mu.Lock()
				defer mu.Unlock()
				opened = append(opened, time.Since(start))
			})
		}
		synctest.Sleep(499 * time.Millisecond)
		if got := n.dos.Load(); got != clients {
			t.Errorf("%d streams before the time that the node named, want %d", got, clients)
		}
		synctest.Sleep(4500 * time.Millisecond)
		n.shedding.Store(false)
		if got := n.dos.Load(); got > 6*clients {
			t.Errorf("%d streams of %d clients in five seconds", got, clients)
		}
		wg.Wait()
		if dials, _ := d.count(n); dials != clients {
			t.Errorf("%d connections of %d clients", dials, clients)
		}
		if len(opened) > 0 && slices.Max(opened)-slices.Min(opened) < 500*time.Millisecond {
			t.Errorf("the clients came back together: %v", opened)
		}
	})
}

// A client stays at a follower while the leader sheds it.
func TestShedByTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leader := c.nodes[0]
		leader.shedding.Store(true)
		cl := c.open(t)
		for range 100 {
			if d := timeOfSet(t, cl); d > 0 {
				t.Fatalf("a write took %v", d)
			}
			synctest.Sleep(100 * time.Millisecond)
		}
		if got := leader.dos.Load(); got > 10 {
			t.Errorf("%d streams to the leader in ten seconds", got)
		}
		leader.shedding.Store(false)
		poll.Until(t, "at the leader", func() bool { return c.nodeOf(t, cl) == leader })
	})
}

// After a failure, a watch goes to the same node as the calls.
func TestWatchFollowsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 7)
		d := newDialer()
		cl := openTarget(t, c.stayTarget("named"), d.option())
		change := follow(t, cl)
		for range 4 {
			c.nodeOf(t, cl).kill()
			time.Sleep(time.Second)
			change()
			if _, open := d.count(c.nodes...); open != 1 {
				t.Fatalf("%d connections after a failure, want 1", open)
			}
		}
	})
}

// A watch that waits for a busy cluster can be closed.
func TestCloseWatchWhileBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.atLeader(t)
		c.nodes[1].shedding.Store(true)
		c.nodes[0].kill()
		time.Sleep(time.Second)
		w := cl.Watcher("/x")
		time.AfterFunc(time.Second, func() { w.Close() })
		if err := w.Start(t.Context()); !errors.Is(err, ErrClosed) {
			t.Errorf("start = %v", err)
		}
	})
}

// A call leaves a hung node within pipe.MaxSilence after its response was due, even if
// the cluster has just been busy, and doesn't try that node again first.
func TestMaxSilence(t *testing.T) {
	for _, busy := range []bool{false, true} {
		for _, delay := range []time.Duration{0, 500 * time.Millisecond, time.Second} {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3)
				d := newDialer()
				cl := c.atLeader(t, d.option())
				if busy {
					for range 3 {
						c.stallAll(1800 * time.Millisecond)
						mustSet(t, cl, "/x", "1")
						time.Sleep(time.Millisecond * 100)
					}
				}
				c.nodes[0].lis.freeze()
				c.set(func() { c.leader = 2 })
				start := time.Now()
				if _, err := cl.Txn(t.Context(), Txn{Do: []Op{SetOp("/x", nil)}, MaxDelay: delay}); err != nil {
					t.Fatal(err)
				}
				if late := time.Since(start) - delay; late > pipe.MaxSilence {
					t.Errorf("busy %v, delay %v: the response was %v late", busy, delay, late)
				}
				if dials, _ := d.count(c.nodes[0]); dials != 1 {
					t.Errorf("busy %v, delay %v: %d connections to the hung node", busy, delay, dials)
				}
			})
		}
	}
}

// After a long election, the client may first hear of the new leader from another node.
// Its own node has recovered too, so a pending write must not start again elsewhere.
func TestStaysAtRecoveredNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.atLeader(t)
		before := cl.router.Choose(false)
		c.set(func() { c.age = 5000 })
		if _, err := cl.Rev(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.set(func() { c.age = 0 })
		synctest.Sleep(time.Second)
		if cl.router.Choose(false) != before {
			t.Error("the client has left a node that has a majority again")
		}
	})
}
