package agent

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// testTimeout bounds every wait. Only a test that hangs exceeds it.
const testTimeout = 2 * time.Minute

// group is a number of real Redis servers with an agent each, on a store in memory.
type group struct {
	t     *testing.T
	store *fakestore.Store
	conf  failover.Conf
	nodes []*node
	f     *failover.Follower
}

// node is a Redis and its agent.
type node struct {
	g     *group
	name  string
	redis *redistest.Server
	st    *fakestore.Client
	cfg   Config
	// started is called with each agent before it runs.
	started func(*Agent)

	agent  *Agent
	cancel context.CancelFunc
	ended  chan error
}

// slow sets timeouts that are long enough for a busy machine.
func slow(c *failover.Conf) {
	c.TTLms, c.HangMs = 60_000, 60_000
	// On a busy machine, acknowledgements can take longer than the default, and
	// Redis would then reject writes.
	c.GateLagS = 10
}

// newGroup starts n servers and their agents.
func newGroup(t *testing.T, n int, change func(*failover.Conf), lines ...string) *group {
	t.Helper()
	return newGroupWith(t, n, change, nil, lines...)
}

// newGroupWith is like newGroup. If with is not nil, it is called for each node
// before the node's agent starts, and can change the node's configuration.
func newGroupWith(t *testing.T, n int, change func(*failover.Conf), with func(*node), lines ...string) *group {
	t.Helper()
	g := &group{t: t, store: fakestore.New(), conf: failover.DefaultConf()}
	slow(&g.conf)
	g.conf.Nodes = n
	if change != nil {
		change(&g.conf)
	}
	c := g.store.Client()
	if _, err := failover.Init(t.Context(), c, "g", g.conf); err != nil {
		t.Fatal(err)
	}
	var err error
	if g.f, err = failover.Follow(t.Context(), c, "g"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { g.f.Close() })
	for i := range n {
		nd := &node{g: g, name: fmt.Sprintf("n%d", i+1), redis: redistest.Start(t, append([]string{redistest.Fence}, lines...)...), st: g.store.Client()}
		nd.cfg = Config{Store: nd.st, Group: "g", Name: nd.name, Redis: nd.redis.Addr, Dir: t.TempDir()}
		if with != nil {
			with(nd)
		}
		g.nodes = append(g.nodes, nd)
		nd.start()
		t.Cleanup(func() { nd.stop() })
	}
	return g
}

// start starts the agent.
func (n *node) start() {
	n.g.t.Helper()
	n.cfg.Logger = slog.New(slog.NewTextHandler(testWriter{n.g.t}, &slog.HandlerOptions{Level: slog.LevelDebug})).With("at", n.name)
	a, err := Open(n.g.t.Context(), n.cfg)
	if err != nil {
		n.g.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	if n.started != nil {
		n.started(a)
	}
	n.agent = a
	n.cancel = cancel
	n.ended = make(chan error, 1)
	go func() { n.ended <- a.Run(ctx) }() // stop waits for it
}

// stop stops the agent and waits for it.
func (n *node) stop() error {
	if n.cancel == nil {
		return nil
	}
	n.cancel()
	n.cancel = nil
	select {
	case err := <-n.ended:
		return err
	case <-time.After(testTimeout):
		n.g.t.Errorf("the agent of %s does not stop", n.name)
		return nil
	}
}

// testWriter writes to the log of a test until the test ends.
type testWriter struct{ t *testing.T }

var logMu sync.Mutex

func (w testWriter) Write(b []byte) (int, error) {
	logMu.Lock()
	defer logMu.Unlock()
	if w.t.Context().Err() == nil {
		w.t.Log(strings.TrimSpace(string(b)))
	}
	return len(b), nil
}

// await waits for a view that satisfies ok.
func (g *group) await(what string, ok func(v failover.View) bool) failover.View {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	v, err := g.f.Wait(ctx, ok)
	if err != nil {
		g.t.Fatalf("%s: not in time: %+v", what, v)
	}
	return v
}

// awaitMaster waits for a master that accepts writes in an epoch after the given
// one.
func (g *group) awaitMaster(after int64) (m *node, v failover.View) {
	g.t.Helper()
	g.nodes[0].until("a master accepts writes", func() bool {
		v = g.f.View()
		if v.Epoch <= after || v.Register.State != failover.Running {
			return false
		}
		m = g.node(v.Register.Node)
		_, err := m.redis.Try("SET", "probe", "x")
		return err == nil
	})
	return m, v
}

func (g *group) node(name string) *node {
	for _, n := range g.nodes {
		if n.name == name {
			return n
		}
	}
	g.t.Fatalf("no node %q", name)
	return nil
}

func (g *group) others(n *node) (list []*node) {
	for _, o := range g.nodes {
		if o != n {
			list = append(list, o)
		}
	}
	return list
}

// awaitReplicas waits until all other nodes replicate from n. It ignores the nodes
// in but.
func (g *group) awaitReplicas(n *node, but ...*node) {
	g.t.Helper()
	for _, o := range g.others(n) {
		skip := false
		for _, b := range but {
			skip = skip || b == o
		}
		if skip {
			continue
		}
		o.until("it is a replica of "+n.name, func() bool { return o.redis.Linked(n.agent.cfg.Announce) })
	}
}

func (n *node) until(what string, ok func() bool) {
	n.g.t.Helper()
	deadline := time.Now().Add(testTimeout)
	for !ok() {
		if time.Now().After(deadline) {
			n.g.t.Fatalf("%s: %s: not in time: %+v", n.name, what, n.g.f.View())
		}
		time.Sleep(2 * time.Millisecond)
	}
}

// testEnv returns what a part of an agent needs to use a Redis, without a store.
func testEnv(t *testing.T, target replica.Target) *env {
	e := &env{redis: newRedisClient(target), cfg: Config{Dir: t.TempDir()}, log: slog.New(slog.DiscardHandler)}
	e.records = openRecords(e.cfg.Dir)
	t.Cleanup(e.records.wait)
	t.Cleanup(e.redis.close)
	return e
}

// TestKilledRedis checks that a group starts by itself, survives the loss of its
// master's process, and takes the old master back as a replica.
func TestKilledRedis(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, nil)
	m, v := g.awaitMaster(0)
	g.awaitReplicas(m)
	g.spread(m, "a")
	for _, o := range g.others(m) {
		if _, err := o.redis.Try("SET", "a", "2"); err == nil {
			t.Errorf("%s accepts writes", o.name)
		}
	}
	m.redis.Kill()
	next, v2 := g.awaitMaster(v.Epoch)
	if next == m {
		t.Fatal("a dead master was chosen")
	}
	if got := next.redis.Do("GET", "a"); got != "1" {
		t.Errorf("a is %q", got)
	}
	g.awaitReplicas(next, m)
	for _, o := range g.others(next) {
		if o != m && o.redis.Info("sync_full") != "0" {
			t.Errorf("%s had to send full copies", o.name)
		}
	}
	if full := next.redis.Info("sync_partial_err"); full != "0" {
		t.Errorf("%s partial resyncs failed", full)
	}
	m.redis.Run()
	g.awaitReplicas(next)
	if got := m.redis.Do("GET", "a"); got != "1" {
		t.Errorf("a is %q at the old master", got)
	}
	h := v2.History[len(v2.History)-1]
	if h.From != m.name || h.To != next.name || !h.Auto || h.HandedOver {
		t.Errorf("%+v", h)
	}
}
