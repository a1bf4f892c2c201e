package transport

import (
	"context"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// badLink is the link from node 1 to node 3. Node 2 has good links to both.
type badLink struct {
	from, to *node
	// largest is the size of the largest write that passes. A connection is silent for
	// good after a larger one.
	largest atomic.Int64
}

const (
	passesAll   = 1 << 30
	passesSmall = 1400
	passesNone  = 0
)

type badConn struct {
	net.Conn
	link  *badLink
	stuck atomic.Bool
}

func (c *badConn) Write(p []byte) (int, error) {
	if c.stuck.Load() || int64(len(p)) > c.link.largest.Load() {
		c.stuck.Store(true)
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func newBadLink(t *testing.T) *badLink {
	b := new(badLink)
	b.largest.Store(passesAll)
	ns := nodes(t, 3, func(c *Config) {
		if c.ID != 1 {
			return
		}
		third := c.Peers[3]
		c.OpenSnapshot = openBytes(make([]byte, 1<<20))
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := network.Dial(ctx, addr)
			if err != nil || addr != third {
				return conn, err
			}
			return &badConn{Conn: conn, link: b}, nil
		}
	})
	b.from = ns[0]
	b.to = ns[2]
	return b
}

// await waits until the link has the given route, and returns how long that took.
func (b *badLink) await(t *testing.T, want ...uint64) time.Duration {
	t.Helper()
	began := time.Now()
	for time.Since(began) < 2*maxHoldDown {
		if via, ok := b.from.Route(3); ok && slices.Equal(via, want) {
			return time.Since(began)
		}
		time.Sleep(50 * time.Millisecond) // simulated time
	}
	t.Fatalf("the route has not become %v", want)
	return 0
}

// flap cuts the link until the relay is in use, and returns how long it then stays in use.
func (b *badLink) flap(t *testing.T) time.Duration {
	t.Helper()
	b.largest.Store(passesNone)
	b.await(t, 2)
	b.largest.Store(passesAll)
	return b.await(t).Truncate(time.Second)
}

// The test's network has no kernel that would report the stall, so the peer's ping does.
func TestBlackHole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBadLink(t)
		b.largest.Store(passesSmall)
		b.from.Send([]*raftpb.Message{message(raftpb.MsgApp, 1, 3, 1, 4096)})
		if took := b.await(t, 2); took > 8*time.Second {
			t.Errorf("the relay is in use after %v, want at most 8s", took)
		}
		b.from.clearEvents()
		synctest.Sleep(time.Minute)
		if events := b.from.events(); len(events) > 0 {
			t.Errorf("events %q: the node has returned to a route that carries no data", events)
		}
		b.largest.Store(passesAll)
		if took := b.await(t); took > 3*time.Second {
			t.Errorf("the repaired link is in use after %v, want at most 3s", took)
		}
	})
}

func TestHoldDownGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBadLink(t)
		for _, want := range []time.Duration{2, 8, 32, 128, 300, 300} {
			if got := b.flap(t); got != want*time.Second {
				t.Errorf("the route was held down for %v, want %v", got, want*time.Second)
			}
		}
		time.Sleep(maxHoldDown) // simulated time
		if got := b.flap(t); got != minHoldDown {
			t.Errorf("after a quiet period the route was held down for %v, want %v", got, minHoldDown)
		}
	})
}

func TestHeldRouteIsBetterThanNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBadLink(t)
		b.flap(t)
		b.flap(t)
		b.largest.Store(passesNone)
		b.await(t, 2)
		b.largest.Store(passesAll)
		b.from.RemovePeer(2)
		if took := b.await(t); took > time.Second {
			t.Errorf("without the relay, the direct route is in use after %v, want at most 1s", took)
		}
	})
}

func TestExitIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := nodes(t, 2, nil)
		_ = ns[1].Close()
		ns[0].waitConn(t, "refused 2")
		synctest.Wait()
		if held := ns[0].link(2).holdDowns; len(held) > 0 {
			t.Errorf("hold-downs %v, want none", held)
		}
	})
}

func TestWantedRoutes(t *testing.T) {
	held := route{2}
	offered := []route{held, {3}, {4, 5}}
	for _, row := range []struct {
		name     string
		session  *peerSession
		snapshot bool
		want     []route
	}{
		{"no session", nil, false, []route{{3}, {4, 5}, held}},
		{"silent session", &peerSession{via: route{6}, unanswered: silentPings}, true, []route{{3}, {4, 5}, held}},
		{"working session", &peerSession{via: route{6, 7}}, false, []route{{3}}},
		{"snapshot", &peerSession{via: route{6, 7}}, true, nil},
	} {
		l := &link{session: row.session, sendingSnapshot: row.snapshot}
		l.holdDowns.add(held, time.Now().Add(time.Hour))
		if got := l.wanted(offered); !slices.EqualFunc(got, row.want, slices.Equal) {
			t.Errorf("%s: routes %v are wanted, not %v", row.name, got, row.want)
		}
	}
}

// link.run dials the direct route itself, unless it uses a tunnel.
func TestDirectRouteFinderOnlyLeavesTunnels(t *testing.T) {
	silent := &peerSession{unanswered: silentPings}
	for s, want := range map[*peerSession]int{nil: 0, {}: 0, silent: 0, {via: route{2}}: 1} {
		if got := (&link{session: s}).wantedDirect(); len(got) != want {
			t.Errorf("with the session %+v, routes %v are wanted", s, got)
		}
	}
}

// The snapshot is the only data on the link. After it has stalled, the next one takes the
// relay, and stays there although the link is repaired.
func TestSnapshotOnBadLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBadLink(t)
		b.to.snapshot = func(_ uint64, _ *raftpb.Message, r io.Reader) error {
			_, err := io.Copy(io.Discard, r)
			if err == nil {
				b.largest.Store(passesAll)
				time.Sleep(30 * time.Second) // simulated time
			}
			return err
		}
		send := func(n int) error {
			b.from.Send([]*raftpb.Message{message(raftpb.MsgSnap, 1, 3, 0, 0)})
			b.from.wait(t, "end of the snapshot", func() bool { return len(b.from.sent) == n })
			return b.from.sent[n-1]
		}
		b.largest.Store(passesSmall)
		if send(1) == nil {
			t.Fatal("a snapshot has passed the black hole")
		}
		b.await(t, 2)
		if err := send(2); err != nil {
			t.Errorf("the snapshot through the relay: %v", err)
		}
		b.await(t)
	})
}
