package drill

import (
	"slices"
	"time"

	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
)

const upgradeName = "upgrade"

// needsOld is the reason for skipping the upgrade drill without Options.Old.
const needsOld = "needs a doozerd of another version: --old PATH"

// Some calls have timeouts of up to a second, which may expire while a node is
// replaced. Calls that failed after a time between minExcused and maxExcused are
// therefore excused.
const (
	minExcused = 350 * time.Millisecond
	maxExcused = 1500 * time.Millisecond
)

// startOld starts the nodes with the old program, and with short logs.
func startOld(s *clusterSettings) {
	smallLog(s)
	s.binary = s.older
}

// upgrade replaces the program of one node after another while the cluster is
// running. It upgrades all nodes, and downgrades one of them on the way. Then it
// downgrades all nodes, and upgrades them again. A node that is being downgraded
// stays down until it needs a snapshot, so that an old program receives a snapshot
// from a new one.
func upgrade(env *runEnv) {
	from := env.load.calls.Now()
	nodes := shuffled(env, slices.Clone(env.cluster.Nodes()))
	for i, n := range nodes {
		env.replace(n, env.settings.newer, "new")
		if i == 0 {
			env.replace(n, env.settings.older, "old")
			env.replace(n, env.settings.newer, "new")
		}
	}
	for _, n := range nodes {
		env.replace(n, env.settings.older, "old")
	}
	for _, n := range nodes {
		env.replace(n, env.settings.newer, "new")
	}
	env.addCheck("clients", env.load.failures(from), "no call failed that had enough time to reach another node")
}

// replace stops a node and starts another program with its data.
func (env *runEnv) replace(n *testbed.Node, bin, version string) {
	env.cluster.WaitMayStop()
	env.leader()
	env.addFault("replace", nil, "%s switches to the %s doozerd", env.label(n), version)
	env.checkTerminated(n, n.Term())
	if version == "old" {
		awaitSnapshotNeeded(env)
	}
	n.Use(bin)
	n.Restart()
	env.heal()
	env.waitRandom(200 * time.Millisecond)
}

// failures returns an error that lists the failed calls since the given time. It ignores calls of
// pinned readers, and calls that took from minExcused to maxExcused, since their short timeout has
// probably expired.
func (l *load) failures(since time.Duration) error {
	var failed check.Problems
	for _, op := range l.calls.Ops() {
		took := op.Return - op.Call
		excused := l.isPinned(op) || op.Call < since || took >= minExcused && took <= maxExcused
		if !excused && (op.Outcome == check.Failed || op.Outcome == check.Unknown) {
			failed = append(failed, op.String())
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return failed
}
