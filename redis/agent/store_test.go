package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestFullStore checks that one failover after another succeeds in a full store, and is
// recorded.
func TestFullStore(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	g.store.Limit(1)
	for _, key := range []string{"a", "b"} {
		g.spread(m, key)
		old := m
		before := len(v.History)
		old.redis.Kill()
		m, v = g.awaitMaster(v.Epoch)
		if m == old || m.redis.Do("GET", key) != "1" || len(v.History) <= before {
			t.Fatalf("%s is the master after %s, with the history %+v", m.name, old.name, v.History)
		}
		old.redis.Run()
		g.awaitReplicas(m)
		g.awaitReady(m)
	}
}

// TestRestoredStore restores the store to a state from before the last failovers.
// The agents must choose a master with all data, without an operator.
func TestRestoredStore(t *testing.T) {
	t.Parallel()
	for failovers := range 3 {
		t.Run(fmt.Sprint(failovers, " failovers ago"), func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, 3, func(c *failover.Conf) { c.TTLms = 8000 })
			m, v := g.awaitMaster(0)
			g.awaitReady(m)
			backup := v.Epoch
			for range failovers {
				if _, err := g.submit(failover.Cmd{Verb: failover.VerbSwitch}); err != nil {
					t.Fatal(err)
				}
				m, _ = g.awaitMaster(g.f.View().Epoch - 1)
				g.awaitReady(m)
			}
			g.spread(m, "new")
			g.store.Restore(backup)
			next, _ := g.awaitMaster(g.f.View().Epoch)
			g.awaitReplicas(next)
			if next.redis.Do("EXISTS", "new") != "1" {
				t.Errorf("%s is the master without the newest data", next.name)
			}
		})
	}
}

// replaceableStore fails like a client whose nodes now belong to another cluster.
type replaceableStore struct {
	session.Store
	replaced atomic.Bool
}

func (s *replaceableStore) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	if s.replaced.Load() {
		return client.File{}, client.ErrReplaced
	}
	return s.Store.Get(ctx, path, opts...)
}

// TestReplacedStore checks that an agent stops when its store was replaced, so that
// the store can be opened again.
func TestReplacedStore(t *testing.T) {
	t.Parallel()
	var st *replaceableStore
	g := newGroupWith(t, 1, func(c *failover.Conf) { c.TTLms = 3000 }, func(n *node) {
		st = &replaceableStore{Store: n.st}
		n.cfg.Store = st
	})
	m, _ := g.awaitMaster(0)
	st.replaced.Store(true)
	if err := <-m.ended; !errors.Is(err, ErrStoreReplaced) {
		t.Error(err)
	}
	m.cancel()
	m.cancel = nil
	if _, err := m.redis.Try("SET", "a", "1"); err == nil {
		t.Error("a Redis without an agent accepts writes")
	}
}

// TestSmallerStore checks that an agent notices a new store that lacks some nodes of the old one,
// but only if that store stays.
func TestSmallerStore(t *testing.T) {
	t.Parallel()
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		f, err := failover.Follow(t.Context(), db, "g")
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		paths, _ := failover.PathsOf("g") // Follow has accepted the name
		e := &env{cfg: Config{Store: db}, paths: paths, f: f}
		ended := make(chan error, 1)
		go func() { ended <- e.awaitReplacement(t.Context()) }()

		nodes := c.Nodes()
		for _, n := range nodes {
			n.Crash()
			if err := os.RemoveAll(n.Dir()); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range nodes {
			n.Restart()
		}
		nodes[0].WaitReady()
		nodes[1].Crash()
		nodes[2].Crash()
		for range need.Size(1, 3) {
			synctest.Sleep(15 * time.Second)
			nodes[0].Crash()
			synctest.Sleep(time.Minute)
			nodes[0].Restart()
		}
		if len(ended) > 0 {
			t.Fatalf("after brief answers of the other cluster: %v", <-ended)
		}
		select {
		case err := <-ended:
			if !errors.Is(err, ErrStoreReplaced) {
				t.Error(err)
			}
		case <-time.After(time.Minute):
			t.Error("the agent still waits for the old cluster")
		}
	})
}

// TestSeenRev checks that each write of a failover's record has a recent rev. With an old one,
// a busy store would look restored.
func TestSeenRev(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil)
	m, v := g.awaitMaster(0)
	first := v.History[0]
	if first.SeenRev <= first.Epoch {
		t.Errorf("after the election: %+v", first)
	}
	if err := m.agent.recordLoss(t.Context(), first.Epoch, failover.DataLoss{Commands: 1}, failover.DataLoss{}); err != nil {
		t.Fatal(err)
	}
	v = g.await("the loss is recorded", func(v failover.View) bool { return v.History[0].Rev > first.Rev })
	if h := v.History[0]; h.SeenRev < first.Rev {
		t.Errorf("after the loss: %+v", h)
	}
}
