package matrix

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
)

const (
	// faultTime is the duration of a fault. A session without heartbeats expires in it.
	faultTime = session.DefaultTTL + 2*time.Second
	// healTime is the time in which a cluster must be whole again.
	healTime = 5 * time.Second
)

// faults are the ways to lose a node. A reachable node still responds to its clients.
var faults = []struct {
	name         string
	reachable    bool
	inject, undo func(*world, *doozertest.Node)
}{
	{"killed", false, func(_ *world, n *doozertest.Node) { n.Crash() }, func(_ *world, n *doozertest.Node) { n.Restart() }},
	{"frozen", false, func(_ *world, n *doozertest.Node) { n.Freeze() }, heal},
	{"cut off", true, func(_ *world, n *doozertest.Node) { n.Isolate() }, heal},
	{"cut one way", true, cutOneWay, heal},
	{"restarted", true, func(_ *world, n *doozertest.Node) { n.Restart() }, heal},
}

func heal(w *world, _ *doozertest.Node) { w.c.Heal() }

// cutOneWay lets n hear the other nodes, which don't hear n.
func cutOneWay(w *world, n *doozertest.Node) {
	for _, other := range w.others(n) {
		w.c.CutOneWay(n, other)
	}
}

// TestMatrix lets each kind of node fail in turn. It checks all promises at the end of
// the fault, and again when the node is back.
func TestMatrix(t *testing.T) {
	for _, age := range ages {
		for _, fault := range faults {
			t.Run(age.name+"/"+fault.name, func(t *testing.T) {
				t.Parallel()
				run(t, age, func(w *world) {
					for _, p := range promises {
						w.checks = append(w.checks, p.start(promise{w, p.name}))
					}
					w.check("before the fault")
					for _, role := range age.roles {
						n := w.nodeWith(role)
						w.faulty, w.reachable = n, fault.reachable
						w.setMoment(fmt.Sprintf("while %s, a %s, is %s", n.Name(), role, fault.name))
						fault.inject(w, n)
						time.Sleep(time.Second)
						if w.aged {
							w.renewKey() // of which the faulty node may know nothing
						}
						time.Sleep(faultTime)
						w.check("")

						w.faulty = nil
						fault.undo(w, n)
						n.WaitReady()
						time.Sleep(healTime)
						w.check(fmt.Sprintf("when %s is back", n.Name()))
					}
					w.stop()
					checkDurability(promise{w, "durability"})
				})
			})
		}
	}
}

// world is a cluster, and the programs that use it.
type world struct {
	t    *testing.T
	c    *doozertest.Cluster
	db   *client.Client // of the administrator
	aged bool
	// key is the key file of the programs, or "" in a cluster without keys.
	key string
	// restored is set once the cluster has been restored.
	restored bool

	// faulty is the node that has failed, or nil. If reachable is set, it still
	// responds to clients.
	faulty    *doozertest.Node
	reachable bool
	checks    []func()
	counter   counter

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
