package cluster_test

import (
	"context"
	"fmt"
	"math/rand"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/test/need"
)

// registers runs concurrent callers that read, write, and compare and set a few
// files. The history is for the linearizability checker.
type registers struct {
	history *check.History
	cancel  context.CancelFunc
	callers sync.WaitGroup
	ok      []atomic.Int64 // number of successful operations of each caller
}

const registerFiles = 8

// startRegisters starts one caller for each client.
func startRegisters(r *rand.Rand, cs []*client.Client) *registers {
	ctx, cancel := context.WithCancel(context.Background())
	g := &registers{history: check.NewHistory(), cancel: cancel, ok: make([]atomic.Int64, len(cs))}
	for i, cl := range cs {
		seed := r.Int63()
		g.callers.Go(func() { g.caller(ctx, i, cl, rand.New(rand.NewSource(seed))) })
	}
	return g
}

func (g *registers) caller(ctx context.Context, id int, cl *client.Client, r *rand.Rand) {
	known := map[string]int64{} // the last known rev of each path
	pause := time.NewTicker(2 * time.Millisecond)
	defer pause.Stop()
	for n := 0; ctx.Err() == nil; n++ {
		op := check.Op{Client: id, Path: fmt.Sprintf("/r/%d", r.Intn(registerFiles)), Value: fmt.Sprintf("%d.%d", id, n)}
		switch k := r.Intn(10); {
		case k < 6:
			op.Kind = check.Read
		case k < 8:
			op.Kind = check.Write
		default:
			op.Kind, op.If = check.CAS, known[op.Path]
		}
		op = cluster.Call(g.history, cl, time.Second, op)
		if op.Outcome == check.OK || op.Outcome == check.Mismatch {
			known[op.Path] = op.Rev
			g.ok[id].Add(1)
		}
		<-pause.C
	}
}

// measureProgress waits for progress and logs the time that it took.
func (g *registers) measureProgress(t *testing.T, when string, callers ...int) {
	t.Helper()
	start := time.Now()
	g.progress(t, when, callers...)
	t.Logf("%s: progress after %v", when, time.Since(start).Round(time.Millisecond))
}

// progress waits until each of the callers has completed some more operations.
func (g *registers) progress(t *testing.T, when string, callers ...int) {
	t.Helper()
	const more = 20
	target := map[int]int64{}
	for _, i := range callers {
		target[i] = g.ok[i].Load() + more
	}
	cluster.Eventually(t, cluster.RecoverLimit, fmt.Sprintf("callers %v make progress %s", callers, when), func() (bool, string) {
		state, all := "", true
		for _, i := range callers {
			n := g.ok[i].Load()
			all = all && n >= target[i]
			state += fmt.Sprintf("caller %d: %d of %d; ", i, n, target[i])
		}
		return all, state
	})
}

// awaitStableTerm checks that callers make progress for several election timeouts,
// and that the term then stops rising. A cluster that keeps electing leaders could
// otherwise look healthy.
func (g *registers) awaitStableTerm(t *testing.T, c *cluster.Cluster, when string, callers ...int) {
	t.Helper()
	const hold = 2 * time.Second
	for until := time.Now().Add(hold); time.Now().Before(until); {
		g.progress(t, when, callers...)
	}
	// On a busy machine, a leader may lose its leadership.
	cluster.Eventually(t, cluster.RecoverLimit, when+": the term stops rising", func() (bool, string) {
		before, from := c.Leader(), g.history.Now()
		term := c.Status()[before.Name].Term
		for until := time.Now().Add(hold); time.Now().Before(until); {
			g.progress(t, when, callers...)
		}
		_, gap := check.WidestGap(g.history.Ops(), from, g.history.Now())
		t.Logf("%s, stable: at most %v without a successful write", when, gap.Round(time.Millisecond))
		after := c.Leader()
		now := c.Status()[after.Name].Term
		return now == term, fmt.Sprintf("term %d, leader %s; then %d, leader %s", term, before.Name, now, after.Name)
	})
}

func (g *registers) stop() []check.Op {
	g.cancel()
	g.callers.Wait()
	return g.history.Ops()
}

// verdict stops the callers and checks that their operations are linearizable.
func (g *registers) verdict(t *testing.T) {
	t.Helper()
	ops := g.stop()
	start := time.Now()
	err := check.Linearizable(ops, time.Minute)
	ok, unknown, failed := tally(ops)
	t.Logf("%d operations; writes: %d done, %d of unknown outcome, %d failed; checked in %v",
		len(ops), ok, unknown, failed, time.Since(start).Round(time.Millisecond))
	if err != nil {
		t.Error(err)
	}
}

// partitionCallers returns a client for each node, in the order of Nodes. Each of
// them uses only its node. free is the number of additional clients, which use any
// node.
func partitionCallers(c *cluster.Cluster, free int) []*client.Client {
	var cs []*client.Client
	for _, n := range c.Nodes() {
		cs = append(cs, c.ClientAt(n))
	}
	return append(cs, clients(c, free)...)
}

func indexOf(c *cluster.Cluster, n *cluster.Node) int {
	for i, m := range c.Nodes() {
		if m == n {
			return i
		}
	}
	return -1
}

// TestPartition cuts links of the leader in every way that leaves a majority
// connected. The majority must continue, and no client may read stale data, in
// particular not from the old leader.
func TestPartition(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	r := cluster.Rand(t)
	c := start(t, cluster.Options{Proxy: true})
	g := startRegisters(r, partitionCallers(c, 3))
	all := []int{0, 1, 2, 3, 4, 5}
	g.measureProgress(t, "at first", all...)
	for _, way := range []struct {
		name string
		cut  func(leader *cluster.Node, others []*cluster.Node)
		// cutOff means that the old leader must lose its majority.
		cutOff bool
	}{
		{"leader cut off", func(l *cluster.Node, o []*cluster.Node) { c.Cut(l, o...) }, true},
		{"leader can't be heard", func(l *cluster.Node, o []*cluster.Node) { c.CutOneWay(l, o[0]); c.CutOneWay(l, o[1]) }, false},
		{"leader can't hear", func(l *cluster.Node, o []*cluster.Node) { c.CutOneWay(o[0], l); c.CutOneWay(o[1], l) }, false},
		{"leader and one follower apart", func(l *cluster.Node, o []*cluster.Node) { c.Cut(l, o[0]) }, false},
		{"one follower can't hear the leader", func(l *cluster.Node, o []*cluster.Node) { c.CutOneWay(l, o[0]) }, false},
		{"one follower can't be heard by the leader", func(l *cluster.Node, o []*cluster.Node) { c.CutOneWay(o[0], l) }, false},
		{"followers apart", func(l *cluster.Node, o []*cluster.Node) { c.Cut(o[0], o[1]) }, false},
	} {
		leader := c.Leader()
		way.cut(leader, c.Others(leader))
		// The clients that can use any node must find a working majority.
		g.measureProgress(t, way.name, 3, 4, 5)
		if way.cutOff {
			for _, n := range c.Others(leader) {
				g.measureProgress(t, way.name+", at "+n.Name, indexOf(c, n))
			}
		}
		g.awaitStableTerm(t, c, way.name, 3, 4, 5)
		c.Heal()
		g.measureProgress(t, way.name+", healed", all...)
	}
	g.verdict(t)
	c.WaitEqual(cluster.StartLimit)
}

// TestSlowLinks sets a random delay for every link. The cluster must work and keep
// its leader.
func TestSlowLinks(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	r := cluster.Rand(t)
	c := start(t, cluster.Options{Proxy: true})
	g := startRegisters(r, partitionCallers(c, 1))
	for _, l := range c.Links() {
		l.Delay(2, time.Duration(r.Intn(20))*time.Millisecond)
	}
	g.measureProgress(t, "with slow links", 0, 1, 2, 3)
	term := c.Status()[c.Leader().Name].Term
	g.measureProgress(t, "with slow links, later", 0, 1, 2, 3)
	if now := c.Status()[c.Leader().Name].Term; now != term {
		t.Errorf("delays of up to 20 ms changed the leader: term %d, then %d", term, now)
	}
	g.verdict(t)
}
