package cluster_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/timing"
)

// TestThinLinks writes large values over thin links. No write may fail, no lock may be
// lost, and the leader must stay. Nine values keep a link busy for most of a call's timeout.
// Fewer fit if the leader has writers too, because their values reach its queue sooner.
func TestThinLinks(t *testing.T) {
	need.Slow(t)
	thin := doozertest.Link{BitsPerSecond: 10e6}
	far := doozertest.Link{BitsPerSecond: 20e6, Delay: 60 * time.Millisecond}
	for i, tt := range []struct {
		name    string
		link    doozertest.Link
		size    int
		writers []int // at each node, the leader first
	}{
		{"at the leader", thin, 1 << 20, []int{9, 0, 0}},
		{"at a follower", thin, 1 << 20, []int{0, 9, 0}},
		{"at all nodes", thin, 1 << 20, []int{2, 2, 2}},
		{"at two nodes", thin, 1 << 20, []int{2, 4, 0}},
		{"with delay", far, 900e3, []int{4, 0, 0}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if i > 1 {
				need.Slow(t)
			}
			t.Parallel()
			doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
				time.Sleep(time.Second) // simulated: followers send commands twice during the founding
				nodes := leaderFirst(c)
				before := term(t, c.Client())
				for i, n := range nodes {
					c.Slow(tt.link, n, nodes[(i+1)%len(nodes)])
				}
				ctx, stop := context.WithCancel(t.Context())
				var holders, writers sync.WaitGroup
				var at []*client.Client
				for _, n := range nodes {
					holders.Go(holdLock(ctx, t, c, n))
					cl := pinned(c, n)
					mustSet(t, cl, "/large", "") // a client's first write needs two commits
					at = append(at, cl)
				}
				for i, cl := range at {
					for range tt.writers[i] {
						writers.Go(func() {
							for range 2 {
								if _, err := cl.Set(ctx, "/large", make([]byte, tt.size)); err != nil {
									t.Errorf("Set of %d bytes at node %d: %v", tt.size, i, err)
								}
							}
						})
					}
				}
				writers.Wait()
				stop()
				holders.Wait()
				if after := term(t, c.Client()); after != before {
					t.Errorf("the term has risen from %d to %d", before, after)
				}
			})
		})
	}
}

// holdLock acquires a lock at n. The returned function holds it until ctx is done. It
// checks that small writes are fast enough for the most demanding holder, 'doozer lock'.
func holdLock(ctx context.Context, t *testing.T, c *doozertest.Cluster, n *doozertest.Node) func() {
	cl := pinned(c, n)
	s, err := session.Open(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	lk, err := lock.Acquire(t.Context(), s, n.Name())
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		defer s.Close()
		var longest time.Duration
		for sleep.For(ctx, 300*time.Millisecond) == nil {
			began := time.Now()
			if _, err := lk.Set(t.Context(), "/small/"+n.Name(), nil); err != nil {
				t.Errorf("Set under the lock at %s: %v", n.Name(), err)
				return
			}
			longest = max(longest, time.Since(began))
		}
		t.Logf("the slowest small write at %s took %v", n.Name(), longest)
		if limit := timing.Guarded(s.TTL()).Outage(); longest > limit {
			t.Errorf("a small write at %s took %v, want at most %v", n.Name(), longest, limit)
		}
	}
}
