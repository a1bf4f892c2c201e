package cluster_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestWatchLeavesCutOffNode cuts a node off from its peers while clients still reach
// it. Its HTTP watch ends. A watch and an Await that know other nodes continue there.
// A watch that knows only this node continues when the node is back.
func TestWatchLeavesCutOffNode(t *testing.T) {
	need.Slow(t)
	for _, tt := range []struct {
		name         string
		leader       bool
		hears, sends bool
	}{
		{name: "leader", leader: true},
		{name: "follower that can't hear", sends: true},
		{name: "follower that can't send", hears: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
				n := c.Leader()
				if !tt.leader {
					n = others(c, n)[0]
				}
				ctx := within(t, 4*testbed.RecoverLimit)
				majority := pinned(c, others(c, n)[0])
				mustSet(t, majority, "/line/a", "")
				second := mustSet(t, majority, "/line/b", "")

				req, _ := http.NewRequestWithContext(ctx, "GET", n.URL()+"/v1/watch?glob=/line/*", nil)
				res, err := c.HTTPClient().Do(req)
				if err != nil {
					t.Fatal(err)
				}
				defer res.Body.Close()
				free, err := client.Open(ctx, n.Addr(), client.WithTargetFirst(), client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
				if err != nil {
					t.Fatal(err)
				}
				defer free.Close()
				moves, stays := free.Watcher("/line/*"), pinned(c, n).Watcher("/line/*")
				for _, w := range []*client.Watcher{moves, stays} {
					defer w.Close()
					if err := w.Start(ctx); err != nil {
						t.Fatal(err)
					}
				}
				awaited := make(chan error, 1)
				go func() {
					for {
						a, err := free.Await(ctx, client.Await{Glob: "/line/*", Before: second, For: testbed.RecoverLimit})
						if err != nil || a.Newest == nil {
							awaited <- err
							return
						}
					}
				}()

				for _, other := range others(c, n) {
					if !tt.hears {
						c.CutOneWay(other, n)
					}
					if !tt.sends {
						c.CutOneWay(n, other)
					}
				}
				if body, err := io.ReadAll(res.Body); err != nil || !strings.Contains(string(body), "NO_QUORUM") {
					t.Fatalf("the HTTP watch ended with %v:\n%s", err, body)
				}
				rev, err := majority.Del(ctx, "/line/a")
				if err != nil {
					t.Fatal(err)
				}
				if ev, err := moves.Next(ctx); err != nil || ev.Rev != rev {
					t.Errorf("the watch that knows all nodes got %+v, %v; want rev %d", ev, err, rev)
				}
				if err := <-awaited; err != nil {
					t.Errorf("await: %v", err)
				}
				c.Heal()
				if ev, err := stays.Next(ctx); err != nil || ev.Rev != rev {
					t.Errorf("the watch that knows one node got %+v, %v; want rev %d", ev, err, rev)
				}
			})
		})
	}
}
