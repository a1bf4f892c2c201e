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

func theLeader(x *runEnv) []*testbed.Node { return []*testbed.Node{x.leader()} }

func aFollower(x *runEnv) []*testbed.Node { return []*testbed.Node{x.follower()} }

func anyNode(x *runEnv) []*testbed.Node { return x.randomNodes(1) }

func aMajority(x *runEnv) []*testbed.Node { return x.randomNodes(x.majority()) }

// aMinority returns the leader and as many followers as the cluster can lose with
// it.
func aMinority(x *runEnv) []*testbed.Node {
	all := []*testbed.Node{x.leader()}
	others := x.cluster.Others(all[0])
	for _, i := range x.rand.Perm(len(others))[:len(others)/2-1] {
		all = append(all, others[i])
	}
	return all
}

func everyNode(x *runEnv) []*testbed.Node { x.leader(); return x.cluster.Nodes() }

// leaderLast returns all nodes. Faults begin one after another and end in reverse order,
// so the leader never has the fault alone, which would be a reason to give way.
func leaderLast(x *runEnv) []*testbed.Node {
	leader := x.leader()
	return append(x.cluster.Others(leader), leader)
}

// kill kills nodes with SIGKILL. It signals all nodes before it waits for them.
// They are started again later.
func kill(w selector) step {
	return func(x *runEnv) {
		nodes := notDown(x, w(x))
		for _, n := range nodes {
			n.Signal(syscall.SIGKILL)
			x.markDown(n)
			x.addFault("kill", func() { n.Start() }, "kill -9 %s", x.label(n))
		}
		for _, n := range nodes {
			<-n.Ended()
		}
	}
}

// terminate stops nodes with SIGTERM. It signals all nodes before it waits for
// them. They are started again later.
func terminate(w selector) step {
	return func(x *runEnv) {
		nodes := notDown(x, w(x))
		for _, n := range nodes {
			n.Signal(syscall.SIGTERM)
			x.markDown(n)
			x.addFault("terminate", func() { n.Start() }, "SIGTERM %s", x.label(n))
		}
		for _, n := range nodes {
			x.checkTerminated(n, n.ExitStatus())
		}
	}
}

// checkTerminated checks the exit status of a node after SIGTERM.
func (x *runEnv) checkTerminated(n *testbed.Node, status int) {
	var err error
	if status != 0 {
		err = fmt.Errorf("node %s exited with status %d after SIGTERM:\n%s", n.Name, status, n.Tail(20))
	}
	x.addCheck("exits after SIGTERM", err, "node %s exited with status 0 after SIGTERM", n.Name)
}

// pause pauses processes with SIGSTOP and resumes them later.
func pause(w selector) step {
	return func(x *runEnv) {
		for _, n := range notDown(x, w(x)) {
			n.Pause()
			x.markDown(n)
			x.addFault("pause", n.Resume, "SIGSTOP %s", x.label(n))
		}
	}
}

// markDown records that n can't serve.
func (x *runEnv) markDown(n *testbed.Node) { x.down[n.Name] = true }

// notDown returns the nodes that are not marked as down.
func notDown(x *runEnv, nodes []*testbed.Node) []*testbed.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *testbed.Node) bool { return x.down[n.Name] })
}

// rollingRestart restarts one node after another with SIGTERM, as the manual says.
func rollingRestart(x *runEnv) {
	x.leader()
	for _, n := range x.cluster.Nodes() {
		x.cluster.WaitMayStop()
		x.addFault("terminate", nil, "restart %s", x.label(n))
		n.Term()
		n.Start()
		n.WaitReady()
		x.undo[len(x.undo)-1]()
		x.undo = x.undo[:len(x.undo)-1]
		x.waitRandom(200 * time.Millisecond)
	}
}

// repeat runs steps and heals their faults, several times with short breaks.
func repeat(times int, steps ...step) step {
	return func(x *runEnv) {
		for range times {
			for _, s := range steps {
				s(x)
			}
			x.waitRandom(700 * time.Millisecond)
			x.heal()
			x.awaitReady()
			x.waitRandom(200 * time.Millisecond)
		}
	}
}

// awaitReady waits until every running node is ready, except those that are marked as
// down.
func (x *runEnv) awaitReady() {
	for _, n := range x.cluster.Nodes() {
		if n.Running() && !x.down[n.Name] {
			n.WaitReady()
		}
	}
}

// delay waits for a random time between two steps.
func delay(most time.Duration) step { return func(x *runEnv) { x.waitRandom(most) } }

// wipeFollower removes a node's data. The node must refuse to start until the data is
// back.
func wipeFollower(x *runEnv) {
	n := x.follower()
	n.Kill()
	x.markDown(n)
	n.SetAside()
	x.addFault("wiped", func() { n.PutBack(); n.Start() }, "data of %s wiped", x.label(n))
	x.wait(x.hold / 2)
	n.Start()
	x.checkRefused(n.Name+" without its data", n.ExitStatus(), n.Output(), n.Name)
}

// startUnderOtherName starts a node with its own data but the name of another node. It must
// refuse to start.
func startUnderOtherName(x *runEnv) {
	n := x.follower()
	other := x.cluster.Others(n)[0]
	n.Kill()
	x.markDown(n)
	x.addFault("swapped", func() { n.Start() }, "%s started as %s", x.label(n), other.Name)
	args := n.Args()
	args[slices.Index(args, "--name")+1] = other.Name
	status, out, err := x.cluster.RunOnce(args, n.LogPath()+".swapped")
	x.noError(err)
	x.checkRefused(fmt.Sprintf("%s as %s", n.Name, other.Name), status, out, regexp.QuoteMeta(n.DataDir()))
}

// checkRefused checks that a process refused to serve and gave the reason.
func (x *runEnv) checkRefused(what string, status int, out, words string) {
	x.checkExit(what, status, refusedStatus, out, words)
}

// checkExit checks the exit status of a process, and that its output matches words.
func (x *runEnv) checkExit(what string, status, want int, out, words string) {
	var err error
	switch {
	case status != want:
		err = fmt.Errorf("%s: status %d, want %d:\n%s", what, status, want, out)
	case !regexp.MustCompile(words).MatchString(out):
		err = fmt.Errorf("%s: no message like %q:\n%s", what, words, out)
	}
	x.addCheck("refused", err, "%s: %s", what, lastLine(out))
}

func lastLine(s string) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	return lines[len(lines)-1]
}
