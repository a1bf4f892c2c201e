package drill

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
)

// refusedStatus is the exit status of doozerd when it refuses to serve.
const refusedStatus = 2

// selector returns the nodes that a step affects.
type selector func(*runEnv) []*testbed.Node

// these selects the given nodes.
func these(nodes ...*testbed.Node) selector {
	return func(*runEnv) []*testbed.Node { return nodes }
}

func theLeader(env *runEnv) []*testbed.Node { return []*testbed.Node{env.leader()} }

func aFollower(env *runEnv) []*testbed.Node { return []*testbed.Node{env.follower()} }

func anyNode(env *runEnv) []*testbed.Node { return env.randomNodes(1) }

func aMajority(env *runEnv) []*testbed.Node { return env.randomNodes(env.majority()) }

// aMinority returns the leader and as many followers as the cluster can lose with
// it.
func aMinority(env *runEnv) []*testbed.Node {
	all := []*testbed.Node{env.leader()}
	others := env.cluster.Others(all[0])
	for _, i := range env.rand.Perm(len(others))[:len(others)/2-1] {
		all = append(all, others[i])
	}
	return all
}

func everyNode(env *runEnv) []*testbed.Node { env.leader(); return env.cluster.Nodes() }

// leaderLast returns all nodes. Faults begin one after another and end in reverse order,
// so the leader never has the fault alone, which would be a reason to give way.
func leaderLast(env *runEnv) []*testbed.Node {
	leader := env.leader()
	return append(env.cluster.Others(leader), leader)
}

// kill kills nodes with SIGKILL. It signals all nodes before it waits for them.
// They are started again later.
func kill(w selector) step {
	return func(env *runEnv) {
		nodes := notDown(env, w(env))
		for _, n := range nodes {
			n.Signal(syscall.SIGKILL)
			env.markDown(n)
			env.addFault("kill", func() { n.Start() }, "kill -9 %s", env.label(n))
		}
		for _, n := range nodes {
			<-n.Ended()
		}
	}
}

// terminate stops nodes with SIGTERM. It signals all nodes before it waits for
// them. They are started again later.
func terminate(w selector) step {
	return func(env *runEnv) {
		nodes := notDown(env, w(env))
		for _, n := range nodes {
			n.Signal(syscall.SIGTERM)
			env.markDown(n)
			env.addFault("terminate", func() { n.Start() }, "SIGTERM %s", env.label(n))
		}
		for _, n := range nodes {
			env.checkTerminated(n, n.ExitStatus())
		}
	}
}

// checkTerminated checks the exit status of a node after SIGTERM.
func (env *runEnv) checkTerminated(n *testbed.Node, status int) {
	var err error
	if status != 0 {
		err = fmt.Errorf("node %s exited with status %d after SIGTERM:\n%s", n.Name, status, n.Tail(20))
	}
	env.addCheck("exits after SIGTERM", err, "node %s exited with status 0 after SIGTERM", n.Name)
}

// pause pauses processes with SIGSTOP and resumes them later.
func pause(w selector) step {
	return func(env *runEnv) {
		for _, n := range notDown(env, w(env)) {
			n.Pause()
			env.markDown(n)
			env.addFault("pause", n.Resume, "SIGSTOP %s", env.label(n))
		}
	}
}

// markDown records that n can't serve.
func (env *runEnv) markDown(n *testbed.Node) { env.down[n.Name] = true }

// notDown returns the nodes that are not marked as down.
func notDown(env *runEnv, nodes []*testbed.Node) []*testbed.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *testbed.Node) bool { return env.down[n.Name] })
}

// rollingRestart restarts one node after another with SIGTERM, as the manual says.
func rollingRestart(env *runEnv) {
	env.leader()
	for _, n := range env.cluster.Nodes() {
		env.cluster.WaitMayStop()
		env.addFault("terminate", nil, "restart %s", env.label(n))
		n.Term()
		n.Start()
		n.WaitReady()
		env.undo[len(env.undo)-1]()
		env.undo = env.undo[:len(env.undo)-1]
		env.waitRandom(200 * time.Millisecond)
	}
}

// repeat runs steps and heals their faults, several times with short breaks.
func repeat(times int, steps ...step) step {
	return func(env *runEnv) {
		for range times {
			for _, s := range steps {
				s(env)
			}
			env.waitRandom(700 * time.Millisecond)
			env.heal()
			env.awaitReady()
			env.waitRandom(200 * time.Millisecond)
		}
	}
}

// awaitReady waits until every running node is ready, except those that are marked as
// down.
func (env *runEnv) awaitReady() {
	for _, n := range env.cluster.Nodes() {
		if n.Running() && !env.down[n.Name] {
			n.WaitReady()
		}
	}
}

// delay waits for a random time between two steps.
func delay(most time.Duration) step { return func(env *runEnv) { env.waitRandom(most) } }

// wipeFollower removes a node's data. The node must refuse to start until the data is
// back.
func wipeFollower(env *runEnv) {
	n := env.follower()
	n.Kill()
	env.markDown(n)
	n.SetAside()
	env.addFault("wiped", func() { n.PutBack(); n.Start() }, "data of %s wiped", env.label(n))
	env.wait(env.hold / 2)
	n.Start()
	env.checkRefused(n.Name+" without its data", n.ExitStatus(), n.Output(), n.Name)
}

// startUnderOtherName starts a node with its own data but the name of another node. It must
// refuse to start.
func startUnderOtherName(env *runEnv) {
	n := env.follower()
	other := env.cluster.Others(n)[0]
	n.Kill()
	env.markDown(n)
	env.addFault("swapped", func() { n.Start() }, "%s started as %s", env.label(n), other.Name)
	args := n.Args()
	args[slices.Index(args, "--name")+1] = other.Name
	status, out, err := env.cluster.RunOnce(args, n.LogPath()+".swapped")
	env.noError(err)
	env.checkRefused(fmt.Sprintf("%s as %s", n.Name, other.Name), status, out, regexp.QuoteMeta(n.DataDir()))
}

// checkRefused checks that a process refused to serve and gave the reason.
func (env *runEnv) checkRefused(what string, status int, out, words string) {
	env.checkExit(what, status, refusedStatus, out, words)
}

// checkExit checks the exit status of a process, and that its output matches words.
func (env *runEnv) checkExit(what string, status, want int, out, words string) {
	var err error
	switch {
	case status != want:
		err = fmt.Errorf("%s: status %d, want %d:\n%s", what, status, want, out)
	case !regexp.MustCompile(words).MatchString(out):
		err = fmt.Errorf("%s: no message like %q:\n%s", what, words, out)
	}
	env.addCheck("refused", err, "%s: %s", what, lastLine(out))
}

func lastLine(s string) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	return lines[len(lines)-1]
}
