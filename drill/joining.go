package drill

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// swapSoon makes a standby, a member without a vote, replace a silent voter after a short time.
func swapSoon(s *clusterSettings) { s.args = []string{"--swap-after", "3s"} }

// spareName is the name of an additional node that joins during a drill.
const spareName = "spare"

// swapKill makes a standby replace one voter after another, and kills the leader
// during each swap.
func swapKill(env *runEnv) {
	in := env.addStandby(spareName).Name
	for range 3 {
		voters := strings.Split(env.voters(), ", ")
		out := voters[env.rand.IntN(len(voters))]
		env.requestChange(fmt.Sprintf("%s votes in place of %s", in, out),
			&doozerpb.WishRequest{Message: "a drill", Wish: &doozerpb.WishRequest_Swap{Swap: &doozerpb.Swap{Out: out, In: in}}})
		env.waitRandom(500 * time.Millisecond)
		kill(theLeader)(env)
		env.waitRandom(300 * time.Millisecond)
		env.heal()
		env.awaitReady()
		env.await(fmt.Sprintf("%s is a voter and %s is not", in, out), func() bool {
			now := strings.Split(env.voters(), ", ")
			return len(now) == len(voters) && slices.Contains(now, in) && !slices.Contains(now, out)
		})
		in = out
	}
	env.addCheck("swapped", nil, "each of 3 swaps made the requested node a voter")
}

// joinWrong starts nodes that must not join because of a taken name or an
// unreachable address. Then a valid node joins.
func joinWrong(env *runEnv) {
	before := env.voters()
	taken := env.follower()
	env.addFault("join", nil, "a node joins as %s, which is running", taken.Name)
	env.checkRejectedJoin(refusedStatus, taken.Name, taken.Name)
	nowhere := env.cluster.FreeAddr()
	env.addFault("join", nil, "a node joins with an address at which it does not listen")
	env.checkRejectedJoin(refusedStatus, spareName, nowhere, "--peer-advertise", nowhere)
	env.addStandby(spareName)
	var err error
	if after := env.voters(); after != before {
		err = fmt.Errorf("the voters were %s and are now %s", before, after)
	}
	env.addCheck("voters stay", err, "%s vote", before)
}

// checkRejectedJoin starts a new node and checks that it exits with the given
// status and a message that matches words.
func (env *runEnv) checkRejectedJoin(status int, name, words string, extra ...string) {
	args, log := env.cluster.JoinArgs(name, extra...)
	got, out, err := env.cluster.RunOnce(args, log)
	env.noError(err)
	env.checkExit("a new node "+name, got, status, out, words)
}

// moveAll gives every node a new peer address. First the nodes move one by one, and
// each informs the others. Then all nodes move at once, twice. The first time
// --cluster has the new addresses, the second time --join has the address of one
// node.
func moveAll(env *runEnv) {
	env.leader()
	nodes := env.cluster.Nodes()
	for _, n := range nodes {
		env.addFault("move", nil, "%s moves", env.label(n))
		n.Term()
		n.Move()
		n.Restart()
		env.heal()
	}
	one := nodes[env.rand.IntN(len(nodes))]
	for _, how := range []struct {
		what   string
		inform func(*testbed.Node)
	}{
		{"--cluster has the new addresses", func(*testbed.Node) {}},
		{"--join has " + one.Name + "'s address", func(n *testbed.Node) { n.FindClusterAt(one) }},
	} {
		for _, n := range nodes {
			env.markDown(n)
		}
		env.addFault("move", nil, "all nodes move; %s", how.what)
		for _, n := range nodes {
			n.Term()
		}
		for _, n := range nodes {
			n.Move()
			how.inform(n)
		}
		for _, n := range nodes {
			n.Start()
		}
		for _, n := range nodes {
			n.WaitReady()
		}
		env.heal()
	}
}

// removedNodesReturn removes a node, and replaces a dead node with a new one of the same
// name. When the two old nodes return, the cluster must reject them permanently.
func removedNodesReturn(env *runEnv) {
	env.addStandby(spareName)
	gone := env.follower()
	for gone.Name == spareName {
		gone = env.follower()
	}
	env.requestChange(gone.Name+" leaves", &doozerpb.WishRequest{Message: "a drill", Wish: &doozerpb.WishRequest_Remove{Remove: env.idOf(gone)}})
	env.checkExit(gone.Name+", which was removed", gone.ExitStatus(), removedStatus, gone.Output(), "removed")
	env.cluster.Retire(gone)
	dead := env.follower()
	voters := env.voters()
	env.addFault("kill", nil, "kill -9 %s permanently", env.label(dead))
	dead.Kill()
	env.cluster.Retire(dead)
	env.cluster.Join(dead.Name).WaitReady()
	env.await("the new "+dead.Name+" is a voter", func() bool {
		return env.voters() == voters && len(env.members()) == len(env.cluster.Nodes())
	})
	for _, n := range []*testbed.Node{gone, dead} {
		env.addFault("return", nil, "the old %s returns", n.Name)
		n.Start()
		env.checkExit("the old "+n.Name, n.ExitStatus(), removedStatus, n.Output(), "removed|replaced")
	}
}

// stayWrites is the number of writes that each caller at the standbys must complete
// after each fault.
const stayWrites = 3

// standbyClients is a group of callers and a watch that use only standbys.
type standbyClients struct {
	standbys []*testbed.Node
	callers  []*caller
}

// atStandbys adds two standbys, and clients that stay at them. The clients must
// continue when the leader dies, and when their standby hangs or dies. Their calls
// and their watch pass the same checks as all others.
func atStandbys(env *runEnv) {
	s := &standbyClients{standbys: []*testbed.Node{env.addStandby(spareName), env.addStandby(spareName + "2")}}
	open := func() *client.Client { return env.cluster.ClientOf(env.cluster.URI(s.standbys...) + "&stay=named") }
	s.callers = []*caller{{c: open(), pause: callPause}, {c: open(), pause: callPause}, {c: open(), pause: sessionPause, session: true}}
	for _, k := range s.callers {
		env.load.start(k, env.rand)
	}
	env.watchers.startMirror(s.callers[0].c, "mirror at the standbys", env.seed)
	s.check(env)
	used := func(env *runEnv) []*testbed.Node { return []*testbed.Node{s.nodeOf(env, s.callers[0])} }
	for _, fault := range []step{kill(theLeader), pause(used), kill(used)} {
		fault(env)
		s.check(env)
		env.heal()
		env.awaitReady()
	}
}

// check waits until every caller has completed new writes, and checks that it is
// still at a standby.
func (s *standbyClients) check(env *runEnv) {
	var err error
	for _, k := range s.callers {
		target := k.written.Load() + stayWrites
		env.await("clients at the standbys write: "+env.currentFaults(), func() bool { return k.written.Load() >= target })
		if n := s.nodeOf(env, k); !slices.Contains(s.standbys, n) {
			err = fmt.Errorf("a client that must stay at the standbys uses node %s", n.Name)
		}
	}
	env.addCheck("clients stay", err, "%d clients continued to write through standbys", len(s.callers))
}

// nodeOf returns the node that the calls of k go to.
func (s *standbyClients) nodeOf(env *runEnv, k *caller) *testbed.Node {
	i := -1
	env.await("a client at the standbys reaches a node", func() bool {
		self, err := k.c.Self(env.ctx)
		i = slices.IndexFunc(env.cluster.Nodes(), func(n *testbed.Node) bool { return n.Name == self.Name })
		return err == nil && i >= 0
	})
	return env.cluster.Nodes()[i]
}
