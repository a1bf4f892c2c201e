package drill

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/drill/strace"
	"github.com/doozer-store/doozer/drill/testbed"
)

// The worst conditions under which no write may fail, and the leader must stay.
const (
	slowestSync  = 1200 * time.Millisecond
	longestDelay = 150 * time.Millisecond // in each direction
	lowestRate   = 10_000_000             // bits per second
)

// The sizes of the values that writeEverywhere writes, in bytes.
const (
	smallValue = 100
	largeValue = 1 << 20
)

// noOutageTime lets expectNoOutage observe a cluster for several election timeouts.
const noOutageTime = 5 * time.Second

// defaultSizes gives the nodes a history and a log of the usual lengths, as the promises
// about slow disks and links assume.
func defaultSizes(s *clusterSettings) {
	longHistory(s)
	s.checkpointBytes = 0
}

// expectNoOutage injects a fault that may only slow the cluster down. It checks that every node
// accepts values of the given size, and that there is no election.
func expectNoOutage(fault step, size int) step {
	return func(env *runEnv) {
		clients := env.pinnedClients()
		before := env.term()
		fault(env)
		var err error
		for start := time.Now(); err == nil && time.Since(start) < noOutageTime; {
			err = env.writeEverywhere(clients, size)
		}
		env.addCheck("every node serves", err, "no write of %d bytes failed: %s", size, env.currentFaults())
		env.checkTerm(before)
	}
}

// term returns the highest term of any node.
func (env *runEnv) term() uint64 {
	var term uint64
	env.await("a node reports its term", func() bool {
		for _, s := range env.cluster.Status() {
			term = max(term, s.Term)
		}
		return term > 0
	})
	return term
}

// checkTerm checks that there was no election after the given term.
func (env *runEnv) checkTerm(want uint64) {
	var err error
	if got := env.term(); got != want {
		err = fmt.Errorf("the term went from %d to %d: %s", want, got, env.currentFaults())
	}
	env.addCheck("the leader stays", err, "the term is still %d", want)
}

// pinnedClients returns a client for each node that reaches no other node.
func (env *runEnv) pinnedClients() map[string]*client.Client {
	clients := map[string]*client.Client{}
	for _, n := range env.cluster.Nodes() {
		clients[n.Name] = env.cluster.ClientAt(n)
	}
	return clients
}

// writeEverywhere writes size bytes through each node in turn, with the default timeout.
func (env *runEnv) writeEverywhere(clients map[string]*client.Client, size int) error {
	value := make([]byte, size)
	for _, n := range env.cluster.Nodes() {
		if _, err := clients[n.Name].Set(env.ctx, "/everywhere", value); err != nil {
			return fmt.Errorf("write %d bytes at node %s (%s): %w", size, n.Name, env.currentFaults(), err)
		}
	}
	return nil
}

// thinLinks limits all links of the selected nodes to lowestRate.
func thinLinks(w selector) step {
	return func(env *runEnv) {
		for _, n := range w(env) {
			for _, o := range env.cluster.Others(n) {
				env.cluster.Link(n, o).Limit(proxy.Both, lowestRate)
				env.cluster.Link(o, n).Limit(proxy.Both, lowestRate)
			}
			env.addFault("rate", env.cluster.Heal, "links of %s limited to %d Mbit/s", env.label(n), lowestRate/1_000_000)
		}
	}
}

// cutEachLink cuts one link after another, and checks that every node accepts writes.
func cutEachLink(env *runEnv) {
	clients := env.pinnedClients()
	nodes := env.cluster.Nodes()
	for i, a := range nodes {
		for _, b := range nodes[:i] {
			env.leader()
			env.cluster.Cut(a, b)
			env.addFault("cut", env.cluster.Heal, "%s and %s apart", env.label(a), env.label(b))
			err := env.writeEverywhere(clients, smallValue)
			env.addCheck("every node serves", err, "no write failed: %s", env.currentFaults())
			env.wait(env.hold)
			env.heal()
		}
	}
}

// hangSyncs makes the syncs of the selected nodes hang, and waits until one of them warns.
func hangSyncs(w selector) step {
	disk := badDisk{kind: "hung fsync", fault: strace.SlowSyncs(strace.Hang), description: "hung disk"}
	return func(env *runEnv) {
		nodes := w(env)
		disk.inject(these(nodes...))(env)
		warns := func(n *testbed.Node) bool {
			return strings.Contains(env.cluster.Status()[n.Name].Warning, "hangs")
		}
		// Without a majority, some nodes may get nothing to write, and notice nothing.
		env.await("a status warns of the hung disk", func() bool {
			env.wait(sampleEvery)
			return slices.ContainsFunc(nodes, warns)
		})
		env.addCheck("warns", nil, "the status has a warning: %s", env.currentFaults())
	}
}

// hungVoterIsReplaced waits until a standby votes in place of a follower whose disk hangs.
func hungVoterIsReplaced(env *runEnv) {
	n := env.follower()
	env.addStandby(spareName)
	hangSyncs(these(n))(env)
	env.await(spareName+" votes in place of "+n.Name, func() bool {
		voters := strings.Split(env.voters(), ", ")
		return slices.Contains(voters, spareName) && !slices.Contains(voters, n.Name)
	})
	env.addCheck("replaced", nil, "%s votes in place of %s", spareName, n.Name)
}
