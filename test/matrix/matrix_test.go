package matrix

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

const (
	// faultTime is the duration of a fault. A session without heartbeats expires in it.
	faultTime = session.DefaultTTL + 2*time.Second
	// healTime is the time in which a cluster must be whole again.
	healTime = 5 * time.Second
)

func TestMatrix(t *testing.T) {
	for _, age := range ages {
		for i, f := range cleanFaults {
			t.Run(age.name+"/"+f.name, func(t *testing.T) {
				if age.aged || i > 0 {
					need.Slow(t)
				}
				testRow(t, age, f)
			})
		}
		for _, f := range slices.Concat(partialFaults, logFaults) {
			t.Run(age.name+"/"+f.name, func(t *testing.T) {
				if age.aged {
					need.Tier(t, need.Long)
				}
				need.Slow(t)
				testRow(t, age, f)
			})
		}
	}
}

// testRow lets the fault hit each kind of node in turn, or all nodes at once.
func testRow(t *testing.T, a age, f fault) {
	t.Parallel()
	run(t, a, func(w *world) {
		for _, p := range promises {
			w.checks = append(w.checks, p.start(promise{w, p.name}))
		}
		w.check("before the fault")
		if f.all {
			w.awaitVoters()
			w.suffer(f, "all nodes", w.c.Nodes()...)
		} else {
			for _, role := range a.roles {
				n := w.nodeWith(role)
				w.suffer(f, fmt.Sprintf("the %s %s", role, n.Name()), n)
			}
		}
		w.stop()
		checkDurability(promise{w, "durability"})
	})
}

// suffer injects a fault. It checks all promises at the end of the fault, and again when
// the nodes are back.
func (w *world) suffer(f fault, who string, nodes ...*doozertest.Node) {
	term := w.term()
	leaderStays := f.leads || !slices.Contains(nodes, w.c.Leader())

	w.fault = f
	w.faulty = nodes
	w.setMoment("during the fault of " + who)
	for _, n := range nodes {
		f.inject(w, n)
	}
	time.Sleep(time.Second)
	if w.aged {
		w.renewKey() // of which a faulty node may know nothing
	}
	var writers sync.WaitGroup
	for range f.large {
		writers.Go(func() { writeLarge(promise{w, "large values arrive"}) })
	}
	synctest.Sleep(faultTime)
	writers.Wait()
	w.check("")

	w.fault = fault{}
	w.faulty = nil
	w.c.Heal()
	w.logs.resume()
	for _, n := range nodes {
		if f.undo != nil {
			f.undo(n)
		}
		n.WaitReady()
	}
	synctest.Sleep(healTime)
	if now := w.term(); leaderStays && now != term {
		promise{w, "the leader stays"}.broken("the term rose from %d to %d", term, now)
	}
	w.check("after the fault of " + who)
}

// world is a cluster, and the programs that use it.
type world struct {
	t    *testing.T
	c    *doozertest.Cluster
	db   *client.Client // of the administrator
	logs logs
	aged bool
	// key is the key file of the programs, or "" in a cluster without keys.
	key string
	// restored is set once the cluster has been restored.
	restored bool

	// faulty lists the nodes that have the fault. Both are zero between faults.
	fault   fault
	faulty  []*doozertest.Node
	checks  []func()
	counter counter

	ctx      context.Context // of the programs
	cancel   context.CancelFunc
	programs sync.WaitGroup

	mu     sync.Mutex
	moment string // for messages
}

// stop stops the programs.
func (w *world) stop() {
	w.cancel()
	w.programs.Wait()
}

func (w *world) setMoment(moment string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.moment = moment
}

// check checks all promises, and ends the test if one is broken.
func (w *world) check(moment string) {
	if moment != "" {
		w.setMoment(moment)
	}
	for _, check := range w.checks {
		check()
	}
	if w.t.Failed() {
		w.t.FailNow()
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// others returns all nodes except n.
func (w *world) others(n *doozertest.Node) []*doozertest.Node {
	return slices.DeleteFunc(w.c.Nodes(), func(other *doozertest.Node) bool { return other == n })
}

// awaitVoters waits until three nodes vote. A restored cluster starts with one voter.
func (w *world) awaitVoters() {
	poll.Until(w.t, "three voters", func() bool {
		members, err := w.db.Members(w.ctx)
		w.must(err)
		voters := slices.DeleteFunc(members, func(m client.Member) bool { return !m.Voter })
		return len(voters) == 3
	})
}

// nodeWith returns a node that is a standby, a follower or the leader.
func (w *world) nodeWith(role string) *doozertest.Node {
	leader := w.c.Leader()
	if role == "leader" {
		return leader
	}
	members, err := w.db.Members(w.t.Context())
	w.must(err)
	for _, n := range w.others(leader) {
		if slices.ContainsFunc(members, func(m client.Member) bool { return m.Name == n.Name() && m.Voter == (role == "follower") }) {
			return n
		}
	}
	w.t.Fatalf("there is no %s: %+v", role, members)
	return nil
}
