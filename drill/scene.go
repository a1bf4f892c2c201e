package drill

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// step injects one fault. It runs on the run's goroutine.
type step func(*runEnv)

// clusterSettings holds the configuration of the cluster in a run.
type clusterSettings struct {
	history         int64 // number of revs that nodes keep
	checkpointBytes int64 // bytes of log between checkpoints
	replies         *replyDropper
	args            []string // additional arguments of every node
	// newer and older are Options.Binary and Options.Old. Nodes start with binary.
	newer, older, binary string
	// tmpfsNodes is the number of nodes whose data is on a small file system. They are
	// the last nodes.
	tmpfsNodes int
}

// runEnv holds a cluster, the current faults and the functions that heal them. Only
// the run's goroutine uses it.
type runEnv struct {
	ctx      context.Context
	cluster  *testbed.Cluster
	rand     *rand.Rand
	seed     uint64
	settings *clusterSettings
	now      func() time.Duration // since the start of the report
	hold     time.Duration
	meter    *meter
	load     *load
	watchers *watcherPool
	log      func(format string, args ...any)

	faults []Fault
	phases []phase
	undo   []func() // called in reverse order
	checks []Check  // results of steps
	// down contains the names of the nodes that can't serve. cut contains {from,
	// to} if traffic from one node to the other is blocked. clientsCutOff means
	// that clients can't reach any node.
	down          map[string]bool
	cut           map[[2]string]bool
	clientsCutOff bool
	// lastLeader is the result of the last call to leader.
	lastLeader *testbed.Node
	// lastRestore is set after the cluster was restored from a backup or recovered
	// from one node.
	lastRestore *restoreRecord
	// appClients are the clients that companions opened. After a restore,
	// they must receive the new timeline.
	appClients []*client.Client
}

// addFault records a fault. heal calls undo to end it.
func (x *runEnv) addFault(kind string, undo func(), format string, args ...any) {
	i := len(x.faults)
	x.faults = append(x.faults, Fault{Kind: kind, What: fmt.Sprintf(format, args...), From: x.now()})
	x.log("fault: %s", x.faults[i].What)
	x.meter.setFault(x.currentFaults())
	x.beginPhase()
	x.undo = append(x.undo, func() {
		if undo != nil {
			undo()
		}
		x.faults[i].To = x.now()
		x.meter.setFault(x.currentFaults())
	})
}

// currentFaults describes the current faults. It returns "" while there are no faults.
func (x *runEnv) currentFaults() string {
	var all []string
	for _, f := range x.faults {
		if f.To == 0 {
			all = append(all, f.What)
		}
	}
	return strings.Join(all, ", ")
}

// heal ends all faults.
func (x *runEnv) heal() {
	for len(x.undo) > 0 {
		last := x.undo[len(x.undo)-1]
		x.undo = x.undo[:len(x.undo)-1]
		last()
	}
	clear(x.down)
	clear(x.cut)
	x.clientsCutOff = false
	x.beginPhase()
	x.log("healed")
}

// addCheck records the result of a check.
func (x *runEnv) addCheck(name string, err error, format string, args ...any) {
	c := Check{Name: name, OK: err == nil, Detail: fmt.Sprintf(format, args...)}
	if err != nil {
		c.Detail = err.Error()
	}
	x.checks = append(x.checks, c)
}

// wait waits while the load continues. It fails the run if the context is canceled.
func (x *runEnv) wait(d time.Duration) { x.noError(sleep.For(x.ctx, d)) }

// noError fails the run if err is not nil. It is for calls that no fault affects.
func (x *runEnv) noError(err error) {
	x.cluster.TB().Helper()
	if err != nil {
		x.cluster.TB().Fatalf("%v", err)
	}
}

// must is noError for a call that also returns a rev.
func (x *runEnv) must(_ int64, err error) {
	x.cluster.TB().Helper()
	x.noError(err)
}

// waitRandom waits for a random time up to most, so that faults hit nodes at any
// point in their work.
func (x *runEnv) waitRandom(most time.Duration) {
	x.wait(time.Duration(x.rand.Int64N(int64(most)) + 1))
}

// leaderWait bounds the wait for a leader. During a fault there may be no leader.
const leaderWait = 3 * time.Second

// leader returns the current leader, or a random node if there is no leader.
func (x *runEnv) leader() *testbed.Node {
	x.lastLeader = x.cluster.LeaderWithin(leaderWait)
	if x.lastLeader != nil {
		return x.lastLeader
	}
	all := x.cluster.Nodes()
	return all[x.rand.IntN(len(all))]
}

// label returns the name of n, and whether it was the leader at the last call to
// leader.
func (x *runEnv) label(n *testbed.Node) string {
	if n == x.lastLeader {
		return n.Name + " (leader)"
	}
	return n.Name
}

// follower returns a random node that is not the leader.
func (x *runEnv) follower() *testbed.Node {
	o := x.cluster.Others(x.leader())
	return o[x.rand.IntN(len(o))]
}

// randomNodes returns n nodes in random order. They may include the leader.
func (x *runEnv) randomNodes(n int) []*testbed.Node {
	x.leader()
	all := x.cluster.Nodes()
	var out []*testbed.Node
	for _, i := range x.rand.Perm(len(all))[:n] {
		out = append(out, all[i])
	}
	return out
}

// majority returns the number of nodes that form a majority.
func (x *runEnv) majority() int { return len(x.cluster.Nodes())/2 + 1 }

// mustServe reports whether the cluster must be able to serve clients. This
// requires that clients can reach it, and that a majority of nodes are connected,
// directly or through each other.
func (x *runEnv) mustServe() bool {
	for _, n := range x.cluster.Nodes() {
		if !x.down[n.Name] && len(x.connectedTo(n)) >= x.majority() {
			return !x.clientsCutOff
		}
	}
	return false
}

// connectedTo returns n and the running nodes to which it has a path. A link counts
// only if both directions work, as TCP requires.
func (x *runEnv) connectedTo(n *testbed.Node) []*testbed.Node {
	found := []*testbed.Node{n}
	for i := 0; i < len(found); i++ {
		from := found[i].Name
		for _, to := range x.cluster.Nodes() {
			cut := x.cut[[2]string{from, to.Name}] || x.cut[[2]string{to.Name, from}]
			if !cut && !x.down[to.Name] && !slices.Contains(found, to) {
				found = append(found, to)
			}
		}
	}
	return found
}

// overlap is the time for which a fault continues after the first write that
// succeeded during it. During this time, a node that has lost its majority could
// return stale data by mistake.
const overlap = 150 * time.Millisecond

// checkServing waits until writes that began after the fault have succeeded, if the
// cluster must be able to serve clients.
func (x *runEnv) checkServing() {
	if !x.mustServe() {
		return
	}
	x.await("writes continue while a majority is connected: "+x.currentFaults(), func() bool { return x.load.writesSinceFault.Load() > 0 })
	x.wait(overlap)
	x.addCheck("serves", nil, "writes continued: %s", x.currentFaults())
}

// majorityListens reports whether a majority of nodes accept client connections.
func (x *runEnv) majorityListens() bool {
	n := 0
	for _, node := range x.cluster.Nodes() {
		if c, err := net.DialTimeout("tcp", node.Listen(), time.Second); err == nil {
			c.Close()
			n++
		}
	}
	return n >= x.majority()
}
