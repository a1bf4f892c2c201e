package matrix

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// These tests check that what a node says about its health is true.

// warnWithin is the time in which a node that serves nothing must say so.
const warnWithin = 15 * time.Second

// withThree calls f with a new cluster of three nodes.
func withThree(t *testing.T, f func(*world)) {
	t.Parallel()
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		w := &world{t: t, c: c, db: c.Client(), ctx: t.Context()}
		w.must(w.write())
		f(w)
	})
}

func (w *world) fetch(n *doozertest.Node, path string) (code int, body string) {
	r, err := w.c.HTTPClient().Get(n.URL() + path)
	w.must(err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	w.must(err)
	return r.StatusCode, string(text)
}

func (w *world) statusOf(n *doozertest.Node) client.NodeStatus {
	nodes, err := w.db.Status(w.ctx)
	w.must(err)
	for _, s := range nodes {
		if s.Name == n.Name() {
			return s
		}
	}
	w.t.Fatalf("%s has no status: %+v", n.Name(), nodes)
	return client.NodeStatus{}
}

// staleSigns returns the places where n says that it is not up to date.
func (w *world) staleSigns(n *doozertest.Node) map[string]bool {
	conn, err := grpc.NewClient("passthrough:///"+n.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(w.c.Dial))
	w.must(err)
	defer conn.Close()
	health, err := healthpb.NewHealthClient(conn).Check(w.ctx, &healthpb.HealthCheckRequest{})
	w.must(err)
	status := w.statusOf(n)
	_, metrics := w.fetch(n, "/metrics")
	var wait float64
	_, line, _ := strings.Cut(metrics, "\ndoozer_unconfirmed_seconds ")
	_, err = fmt.Sscan(line, &wait)
	w.must(err)
	ready, _ := w.fetch(n, "/readyz")
	return map[string]bool{
		"the warning":   strings.Contains(status.Warning, "has not been up to date"),
		"not ready":     status.NotReady != "",
		"the age":       status.Age > 10*time.Second,
		"the metric":    wait > 10,
		"gRPC's health": health.Status != healthpb.HealthCheckResponse_SERVING,
		"/readyz":       ready != http.StatusOK,
	}
}

// wantStale checks that exactly the node stale, which may be nil, says that it is not up to date.
func (w *world) wantStale(stale *doozertest.Node) {
	w.t.Helper()
	check := func(n *doozertest.Node) {
		for sign, shown := range w.staleSigns(n) {
			if shown != (n == stale) {
				w.t.Errorf("%s of %s shows that it is stale: %v", sign, n.Name(), shown)
			}
		}
	}
	if stale != nil {
		check(stale)
	}
	for _, n := range w.others(stale) {
		check(n)
	}
}

func TestNodeThatServesNothing(t *testing.T) {
	need.Slow(t)
	allHoles := func(w *world, n *doozertest.Node) {
		for _, other := range w.others(n) {
			w.c.BlackHole(n, other)
		}
	}
	faults := map[string]func(*world, *doozertest.Node){
		"hung disk":   plain((*doozertest.Node).HangDisk),
		"cut one way": cutOneWay,
		"black holes": allHoles,
	}
	for name, inject := range faults {
		t.Run(name, func(t *testing.T) {
			withThree(t, func(w *world) {
				for _, role := range []string{"follower", "leader"} {
					n := w.nodeWith(role)
					own := w.openOnly(n)
					_, err := own.Set(w.ctx, "/registered", nil)
					w.must(err)
					inject(w, n)
					began := time.Now()
					ctx, cancel := context.WithTimeout(w.ctx, time.Second)
					_, err = own.Set(ctx, "/large", make([]byte, 4096))
					cancel()
					if err == nil {
						w.t.Fatalf("the %s has completed a write", role)
					}
					_, err = w.openOnly(w.others(n)...).Set(w.ctx, "/large", make([]byte, 4096))
					w.must(err)
					synctest.Sleep(warnWithin - time.Since(began))
					w.wantStale(n)
					w.c.Heal()
					n.WaitReady()
					synctest.Sleep(healTime)
					w.wantStale(nil)
				}
			})
		})
	}
}

func TestLeaderThatCommitsNothing(t *testing.T) {
	need.Slow(t)
	withThree(t, func(w *world) {
		leader := w.c.Leader()
		warns := func() bool {
			_, metrics := w.fetch(leader, "/metrics")
			alerts := strings.Contains(metrics, `doozer_warning{kind="commit"} 1`)
			warning := w.statusOf(leader).Warning
			if alerts != strings.Contains(warning, "committed no write") {
				w.t.Errorf("the warning is %q, but the metric is set: %v", warning, alerts)
			}
			return alerts
		}
		for _, n := range w.others(leader) {
			n.HangDisk()
		}
		began := time.Now()
		if w.write() == nil {
			w.t.Error("a write succeeded without a majority")
		}
		synctest.Sleep(warnWithin - time.Since(began))
		if !warns() {
			w.t.Error("the leader does not warn")
		}
		w.c.Heal()
		synctest.Sleep(healTime)
		if warns() {
			w.t.Error("the leader still warns")
		}
	})
}

// openAtFollower returns a client that may use all nodes, but stays at a follower while it works.
func (w *world) openAtFollower() (*client.Client, *doozertest.Node) {
	for {
		db := w.openOnly(w.c.Nodes()...)
		_, err := db.Set(w.ctx, "/registered", nil)
		w.must(err)
		self, err := db.Self(w.ctx)
		w.must(err)
		if self.Node != self.Leader {
			return db, w.c.Nodes()[self.Node-1]
		}
	}
}

// A client that stays sends no copies to the leader, so only the node's headers make it leave.
func TestClientLeavesFollowerThatServesNothing(t *testing.T) {
	need.Slow(t)
	faults := []struct {
		name   string
		inject func(*world, *doozertest.Node)
		within time.Duration
	}{
		{"cut off", plain((*doozertest.Node).Isolate), 1300 * time.Millisecond},
		{"cut one way", cutOneWay, 2100 * time.Millisecond},
		{"hung disk", plain((*doozertest.Node).HangDisk), 2100 * time.Millisecond},
	}
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			withThree(t, func(w *world) {
				for i := range 8 { // the faults meet different moments between two confirmations
					db, n := w.openAtFollower()
					time.Sleep(time.Second + time.Duration(i)*100*time.Millisecond)
					f.inject(w, n)
					began := time.Now()
					_, err := db.Set(w.ctx, "/moved", nil)
					if took := time.Since(began); err != nil || took > f.within {
						w.t.Errorf("a write took %v, want at most %v: %v", took, f.within, err)
					}
					db.Close()
					w.c.Heal()
					n.WaitReady()
					time.Sleep(healTime)
				}
			})
		})
	}
}

// Within the documented bounds, no node warns, and no client leaves its node.
func TestSlowIsNotStale(t *testing.T) {
	need.Slow(t)
	for _, f := range partialFaults {
		if !f.all || strings.Contains(f.name, "client") {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			withThree(t, func(w *world) {
				db, home := w.openAtFollower()
				for _, n := range w.c.Nodes() {
					f.inject(w, n)
				}
				ctx, cancel := context.WithTimeout(w.ctx, 2*warnWithin)
				defer cancel()
				var writers sync.WaitGroup
				defer writers.Wait()
				writers.Go(func() {
					for ctx.Err() == nil && w.write() == nil {
						time.Sleep(pace)
					}
				})
				for range f.large {
					writers.Go(func() { writeLarge(promise{w, "large values arrive"}) })
				}
				for ctx.Err() == nil {
					synctest.Sleep(1337 * time.Millisecond)
					for _, n := range w.c.Nodes() {
						if s := w.statusOf(n); s.Warning != "" || s.NotReady != "" {
							w.t.Fatalf("%s warns %q, and is not ready: %q", n.Name(), s.Warning, s.NotReady)
						}
					}
					var h client.Header
					_, err := db.Get(w.ctx, countFile, client.Local(), client.Served(func(got client.Header) { h = got }))
					w.must(err)
					if at := w.c.Nodes()[h.Node-1]; at != home {
						w.t.Fatalf("the client has moved from %s to %s", home.Name(), at.Name())
					}
				}
			})
		})
	}
}
