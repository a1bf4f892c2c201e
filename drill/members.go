package drill

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// removedStatus is the exit status of doozerd after its node was removed from the
// cluster.
const removedStatus = 3

// swapLate lets a silent voter remain a voter for longer than any node is down.
func swapLate(s *clusterSettings) { s.args = []string{"--swap-after", "1m"} }

// members returns the members that the leader reports, sorted by name. It returns
// nil if there is no leader.
func (env *runEnv) members() []client.Member {
	for _, s := range env.cluster.Status() {
		if s.Reachable && s.Role == client.RoleLeader {
			return slices.SortedFunc(slices.Values(s.Members), func(a, b client.Member) int { return strings.Compare(a.Name, b.Name) })
		}
	}
	return nil
}

// idOf returns the id of a member. A name can be ambiguous after a replacement.
func (env *runEnv) idOf(n *testbed.Node) string {
	for _, m := range env.members() {
		if m.Name == n.Name {
			return strconv.FormatUint(m.ID, 10)
		}
	}
	return n.Name
}

// voters returns the names of the voters, as the leader reports them.
func (env *runEnv) voters() string {
	var names []string
	env.await("a leader reports the voters", func() bool {
		names = nil
		for _, m := range env.members() {
			if m.Voter {
				names = append(names, m.Name)
			}
		}
		return names != nil
	})
	return strings.Join(names, ", ")
}

// addStandby starts a new node and waits until it is ready and a standby.
func (env *runEnv) addStandby(name string) *testbed.Node {
	n := env.cluster.Join(name)
	env.addFault("join", nil, "%s joins", name)
	n.WaitReady()
	env.await(name+" is a standby", func() bool {
		return slices.ContainsFunc(env.members(), func(m client.Member) bool { return m.Name == name && !m.Voter })
	})
	return n
}

// requestChange requests a membership change from any node that accepts the
// request.
func (env *runEnv) requestChange(what string, req *doozerpb.WishRequest) {
	var last error
	env.addFault("wish", nil, "%s", what)
	env.await("a node accepts the request: "+what, func() bool {
		for _, n := range env.cluster.Nodes() {
			if !n.Running() {
				continue
			}
			last = env.requestChangeAt(n, req)
			if last == nil {
				return true
			}
			env.log("%s, at %s: %v", what, n.Name, last)
		}
		return false
	})
}

func (env *runEnv) requestChangeAt(n *testbed.Node, req *doozerpb.WishRequest) error {
	conn, err := dialNode(env.cluster, n.Listen())
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(env.ctx, 5*time.Second)
	defer cancel()
	_, err = doozerpb.NewOperatorClient(conn).Wish(ctx, req)
	return err
}

// bounce kills one node after another and starts it again immediately, two times. A
// node that returns soon must remain a voter, although a standby could replace it.
func bounce(env *runEnv) {
	env.addStandby(spareName)
	before := env.voters()
	for range 2 {
		env.leader()
		for _, n := range shuffled(env, slices.Clone(env.cluster.Nodes())) {
			env.addFault("bounce", nil, "kill -9 and start %s", env.label(n))
			n.Kill()
			env.waitRandom(300 * time.Millisecond)
			n.Restart()
			env.heal()
		}
	}
	var err error
	after := env.voters()
	if after != before {
		err = fmt.Errorf("the voters were %s and are %s after each was restarted", before, after)
	}
	env.addCheck("voters stay", err, "%s are still the voters after each was restarted", after)
}

// wipedMajority removes the data of a majority and starts these nodes while the
// others are down. They must not form a new cluster. When the other nodes return,
// the nodes without data must exit.
func wipedMajority(env *runEnv) {
	env.leader()
	nodes := shuffled(env, slices.Clone(env.cluster.Nodes()))
	wiped, kept := nodes[:env.majority()], nodes[env.majority():]
	for _, n := range nodes {
		env.markDown(n)
		n.Kill()
	}
	for _, n := range kept {
		env.addFault("kill", nil, "kill -9 %s", env.label(n))
	}
	for _, n := range wiped {
		n.SetAside()
		env.addFault("wiped", func() { n.PutBack(); n.Start() }, "data of %s wiped", env.label(n))
		n.Start()
	}
	env.awaitLogLine(wiped[0], "waiting for the first members")
	env.wait(env.hold / 2)
	for _, n := range kept {
		n.Start()
	}
	for _, n := range wiped {
		env.checkRefused(n.Name+" without its data", n.ExitStatus(), n.Output(), "data directory was emptied or replaced")
	}
	for _, n := range kept {
		var err error
		if !n.Running() {
			err = fmt.Errorf("node %s, which has its data, exited with status %d:\n%s", n.Name, n.ExitStatus(), n.Tail(20))
		}
		env.addCheck("the data stays", err, "node %s is running with its data", n.Name)
	}
}

// awaitLogLine waits until a node logs a message that matches words.
func (env *runEnv) awaitLogLine(n *testbed.Node, words string) {
	match := regexp.MustCompile(words)
	env.await(fmt.Sprintf("node %s logs %q", n.Name, words), func() bool { return match.MatchString(n.Output()) })
}
