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
	// newer is Options.Binary, and older is Options.Old. binary is the program with which nodes
	// start: newer, except in the upgrade drill.
	newer, older, binary string
	// tmpfsNodes is the number of nodes whose data is on a small file system. They are
	// the last nodes.
	tmpfsNodes int
}

// runEnv is what the steps of a run work with: the cluster, its load, the current faults and the
// functions that heal them. Only the run's goroutine uses it.
type runEnv struct {
	ctx      context.Context
	cluster  *testbed.Cluster
	rand     *rand.Rand
	seed     uint64
	settings *clusterSettings
	now      func() time.Duration // since the start of the report
	hold     time.Duration        // Options.Hold: the duration of faults
	meter    *meter
	load     *load
	watchers *watcherPool
	log      func(format string, args ...any)

	faults []Fault
	phases []phase
	undo   []func() // called in reverse order
	checks []Check  // results of steps
	// down contains the names of the nodes that can't serve.
	down map[string]bool
	// cut contains {from, to} if traffic from one node to the other is blocked.
	cut map[[2]string]bool
	// clientsCutOff is set while clients can't reach any node.
	clientsCutOff bool
	// lastLeader is the result of the last call to leader.
	lastLeader *testbed.Node
	// lastRestore is set after the cluster was restored from a backup or recovered
	// from one node.
	lastRestore *restoreRecord
	// appClients are the clients that the sample apps opened. After a restore,
	// they must receive the new timeline.
	appClients []*client.Client
}

// addFault records a fault. heal calls undo to end it.
func (env *runEnv) addFault(kind string, undo func(), format string, args ...any) {
	i := len(env.faults)
	env.faults = append(env.faults, Fault{Kind: kind, What: fmt.Sprintf(format, args...), From: env.now()})
	env.log("fault: %s", env.faults[i].What)
	env.meter.setFault(env.currentFaults())
	env.beginPhase()
	env.undo = append(env.undo, func() {
		if undo != nil {
			undo()
		}
		env.faults[i].To = env.now()
		env.meter.setFault(env.currentFaults())
	})
}

// currentFaults describes the current faults. It returns "" while there are no faults.
func (env *runEnv) currentFaults() string {
	var all []string
	for _, f := range env.faults {
		if f.To == 0 {
			all = append(all, f.What)
		}
	}
	return strings.Join(all, ", ")
}

// heal ends all faults.
func (env *runEnv) heal() {
	for len(env.undo) > 0 {
		last := env.undo[len(env.undo)-1]
		env.undo = env.undo[:len(env.undo)-1]
		last()
	}
	clear(env.down)
	clear(env.cut)
	env.clientsCutOff = false
	env.beginPhase()
	env.log("healed")
}

// addCheck records the result of a check.
func (env *runEnv) addCheck(name string, err error, format string, args ...any) {
	c := Check{Name: name, OK: err == nil, Detail: fmt.Sprintf(format, args...)}
	if err != nil {
		c.Detail = err.Error()
	}
	env.checks = append(env.checks, c)
}

// wait waits while the load continues. It fails the run if the context is canceled.
func (env *runEnv) wait(d time.Duration) { env.noError(sleep.For(env.ctx, d)) }

// noError fails the run if err is not nil. It is for calls that no fault affects.
func (env *runEnv) noError(err error) {
	env.cluster.TB().Helper()
	if err != nil {
		env.cluster.TB().Fatalf("%v", err)
	}
}

// must is noError for a call that also returns a rev.
func (env *runEnv) must(_ int64, err error) {
	env.cluster.TB().Helper()
	env.noError(err)
}

// waitRandom waits for a random time up to most, so that faults hit nodes at any
// point in their work.
func (env *runEnv) waitRandom(most time.Duration) {
	env.wait(time.Duration(env.rand.Int64N(int64(most)) + 1))
}

// leaderWait bounds the wait for a leader. During a fault there may be no leader.
const leaderWait = 3 * time.Second

// leader returns the current leader, or a random node if there is no leader.
func (env *runEnv) leader() *testbed.Node {
	env.lastLeader = env.cluster.LeaderWithin(leaderWait)
	if env.lastLeader != nil {
		return env.lastLeader
	}
	all := env.cluster.Nodes()
	return all[env.rand.IntN(len(all))]
}

// label returns the name of n, and whether it was the leader at the last call to
// leader.
func (env *runEnv) label(n *testbed.Node) string {
	if n == env.lastLeader {
		return n.Name + " (leader)"
	}
	return n.Name
}

// follower returns a random node that is not the leader.
func (env *runEnv) follower() *testbed.Node {
	o := env.cluster.Others(env.leader())
	return o[env.rand.IntN(len(o))]
}

// randomNodes returns n nodes in random order. They may include the leader.
func (env *runEnv) randomNodes(n int) []*testbed.Node {
	env.leader()
	all := env.cluster.Nodes()
	var out []*testbed.Node
	for _, i := range env.rand.Perm(len(all))[:n] {
		out = append(out, all[i])
	}
	return out
}

// majority returns the number of nodes that form a majority.
func (env *runEnv) majority() int { return len(env.cluster.Nodes())/2 + 1 }

// mustServe reports whether the cluster must be able to serve clients. This
// requires that clients can reach it, and that a majority of nodes are connected,
// directly or through each other.
func (env *runEnv) mustServe() bool {
	for _, n := range env.cluster.Nodes() {
		if !env.down[n.Name] && len(env.connectedTo(n)) >= env.majority() {
			return !env.clientsCutOff
		}
	}
	return false
}

// connectedTo returns n and the running nodes to which it has a path. A link counts
// only if both directions work, as TCP requires.
func (env *runEnv) connectedTo(n *testbed.Node) []*testbed.Node {
	found := []*testbed.Node{n}
	for i := 0; i < len(found); i++ {
		from := found[i].Name
		for _, to := range env.cluster.Nodes() {
			cut := env.cut[[2]string{from, to.Name}] || env.cut[[2]string{to.Name, from}]
			if !cut && !env.down[to.Name] && !slices.Contains(found, to) {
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
func (env *runEnv) checkServing() {
	if !env.mustServe() {
		return
	}
	env.await("writes continue while a majority is connected: "+env.currentFaults(), func() bool { return env.load.writesSinceFault.Load() > 0 })
	env.wait(overlap)
	env.addCheck("serves", nil, "writes continued: %s", env.currentFaults())
}

// majorityListens reports whether a majority of nodes accept client connections.
func (env *runEnv) majorityListens() bool {
	n := 0
	for _, node := range env.cluster.Nodes() {
		if c, err := net.DialTimeout("tcp", node.Listen(), time.Second); err == nil {
			c.Close()
			n++
		}
	}
	return n >= env.majority()
}
