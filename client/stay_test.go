package client

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// stayTarget returns a URI with the given nodes and value of stay.
func (c *fakeCluster) stayTarget(stay string, nodes ...int) string {
	return "doozer:?stay=" + stay + "&ca=" + strings.ReplaceAll(c.target(nodes...), ",", "&ca=")
}

// dialer counts connections, and delays their writes.
type dialer struct {
	delay map[string]time.Duration // by address

	mu    sync.Mutex
	dials map[string]int
	open  map[string]int
}

func newDialer() *dialer {
	return &dialer{delay: map[string]time.Duration{}, dials: map[string]int{}, open: map[string]int{}}
}

func (d *dialer) option() Option { return WithDialOptions(grpc.WithContextDialer(d.dial)) }

func (d *dialer) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := network.Dial(ctx, addr)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dials[addr]++
	if err != nil {
		return nil, err
	}
	d.open[addr]++
	return &dialedConn{Conn: conn, delay: d.delay[addr], closed: sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.open[addr]--
	})}, nil
}

// count returns how often the nodes were dialed, and how many connections are open.
func (d *dialer) count(nodes ...*fakeNode) (dials, open int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range nodes {
		dials += d.dials[n.addr()]
		open += d.open[n.addr()]
	}
	return dials, open
}

type dialedConn struct {
	net.Conn
	delay  time.Duration
	closed func()
}

func (c *dialedConn) Write(b []byte) (int, error) {
	time.Sleep(c.delay)
	return c.Conn.Write(b)
}

func (c *dialedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

// follow watches /x in the background, and returns a function that writes /x and
// checks that the watch delivers this change next.
func follow(t *testing.T, cl *Client, opts ...WatchOption) (change func()) {
	t.Helper()
	w := cl.Watcher("/x", opts...)
	if err := w.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	revs := make(chan int64, 1)
	go func() {
		defer close(revs)
		defer w.Close()
		for ev, err := w.Next(t.Context()); err == nil; ev, err = w.Next(t.Context()) {
			revs <- ev.Rev
		}
	}()
	return func() {
		t.Helper()
		if want, got := mustSet(t, cl, "/x", "1"), <-revs; got != want {
			t.Fatalf("the watch delivers rev %d, want %d", got, want)
		}
	}
}

// nodeOf returns the node that the calls of cl go to.
func (c *fakeCluster) nodeOf(t *testing.T, cl *Client) *fakeNode {
	t.Helper()
	s, err := cl.Self(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return c.nodes[s.Node-1]
}

// A client with stay=named moves between the named nodes, and never dials another.
func TestStayNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		d := newDialer()
		cl := openTarget(t, c.stayTarget("named", 3, 4), d.option())
		if _, err := cl.Status(t.Context()); err != nil { // the client learns all addresses
			t.Fatal(err)
		}
		byStatus, _ := d.count(c.nodes[:3]...)
		change := follow(t, cl)
		change()
		first := c.nodeOf(t, cl)
		c.set(func() { c.leader = 2 })
		change()
		synctest.Sleep(time.Minute)
		if n := c.nodeOf(t, cl); n != first {
			t.Errorf("calls moved from node %d to %d after an election", first.id, n.id)
		}

		first.age.Store(5000)
		poll.Until(t, "calls leave a node without a majority", func() bool { return c.nodeOf(t, cl) != first })
		first.age.Store(0)
		c.nodeOf(t, cl).kill()
		change()

		first.kill()
		_, err := cl.Get(t.Context(), "/x")
		if !errors.Is(err, ErrUnreachable) || strings.Contains(err.Error(), c.nodes[0].addr()) {
			t.Errorf("get without a named node = %v", err)
		}
		first.serve(first.addr())
		change()
		if dials, _ := d.count(c.nodes[:3]...); dials != byStatus {
			t.Errorf("%d connections to nodes that the target doesn't name", dials-byStatus)
		}
	})
}

// A program that only watches also leaves a node without a majority, but only if
// another node has one.
func TestStayWatchLeavesStaleNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		d := newDialer()
		cl := openTarget(t, c.stayTarget("named", 1, 2), d.option())
		first := c.nodeOf(t, cl)
		change := follow(t, cl)
		c.set(func() { c.age = 5000 })
		synctest.Sleep(10 * time.Second)
		if _, open := d.count(first); open != 1 {
			t.Errorf("the client left its node, although no other has a majority")
		}
		first.age.Store(5000)
		c.set(func() { c.age = 0 })
		synctest.Sleep(3 * watchProgress)
		if _, open := d.count(first); open != 0 {
			t.Errorf("the watch is still at the node without a majority")
		}
		change()
	})
}

// A client with stay=nearest finds the nearest member, leaves it while it is down,
// and returns. Its watch moves with it.
func TestStayNearest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4)
		d := newDialer()
		for i, ms := range []time.Duration{40, 40, 10, 1} {
			d.delay[c.nodes[i].addr()] = ms * time.Millisecond
		}
		cl := openTarget(t, c.stayTarget("nearest", 0), d.option(), WithTargetFirst())
		change := follow(t, cl)
		settlesAt := func(want *fakeNode) {
			t.Helper()
			for range 20 {
				change()
				synctest.Sleep(time.Second)
			}
			_, here := d.count(want)
			if n := c.nodeOf(t, cl); n != want || here != 1 {
				t.Fatalf("calls go to node %d, want %d, which has %d connections", n.id, want.id, here)
			}
			poll.Until(t, "the client has one connection", func() bool { _, all := d.count(c.nodes...); return all == 1 })
		}
		near := c.nodes[3]
		settlesAt(near)
		before, _ := d.count(c.nodes...)
		synctest.Sleep(5 * time.Minute)
		if dials, _ := d.count(c.nodes...); dials != before {
			t.Errorf("a client at a near node made %d more connections", dials-before)
		}
		near.kill()
		settlesAt(c.nodes[2])
		near.serve(near.addr())
		time.Sleep(time.Minute)
		settlesAt(near)
		near.age.Store(5000)
		settlesAt(c.nodes[2])
	})
}
