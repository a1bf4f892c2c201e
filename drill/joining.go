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

// swapSoon makes a standby replace a silent voter after a short time.
func swapSoon(s *clusterSettings) { s.args = []string{"--swap-after", "3s"} }

// spareName is the name of an additional node that joins during a drill.
const spareName = "spare"

// swapKill makes a standby replace one voter after another, and kills the leader
// during each swap.
func swapKill(x *runEnv) {
	in := x.addStandby(spareName).Name
	for range 3 {
		voters := strings.Split(x.voters(), ", ")
		out := voters[x.rand.IntN(len(voters))]
		x.requestChange(fmt.Sprintf("%s votes in place of %s", in, out),
			&doozerpb.WishRequest{Message: "a drill", Wish: &doozerpb.WishRequest_Swap{Swap: &doozerpb.Swap{Out: out, In: in}}})
		x.waitRandom(500 * time.Millisecond)
		kill(theLeader)(x)
		x.waitRandom(300 * time.Millisecond)
		x.heal()
		x.awaitReady()
		x.await(fmt.Sprintf("%s is a voter and %s is not", in, out), func() bool {
			now := strings.Split(x.voters(), ", ")
			return len(now) == len(voters) && slices.Contains(now, in) && !slices.Contains(now, out)
		})
		in = out
	}
	x.addCheck("swapped", nil, "each of 3 swaps made the requested node a voter")
}

// joinWrong starts nodes that must not join because of a taken name or an
// unreachable address. Then a valid node joins.
func joinWrong(x *runEnv) {
	before := x.voters()
	taken := x.follower()
	x.addFault("join", nil, "a node joins as %s, which is running", taken.Name)
	x.checkRejectedJoin(refusedStatus, taken.Name, taken.Name)
	nowhere := x.cluster.FreeAddr()
	x.addFault("join", nil, "a node joins with an address at which it does not listen")
	x.checkRejectedJoin(refusedStatus, spareName, nowhere, "--peer-advertise", nowhere)
	x.addStandby(spareName)
	var err error
	if after := x.voters(); after != before {
		err = fmt.Errorf("the voters were %s and are now %s", before, after)
	}
	x.addCheck("voters stay", err, "%s vote", before)
}

// checkRejectedJoin starts a new node and checks that it exits with the given
// status and a message that matches words.
func (x *runEnv) checkRejectedJoin(status int, name, words string, extra ...string) {
	args, log := x.cluster.JoinArgs(name, extra...)
	got, out, err := x.cluster.RunOnce(args, log)
	x.noError(err)
	x.checkExit("a new node "+name, got, status, out, words)
}

// moveAll gives every node a new peer address. First the nodes move one by one, and
// each informs the others. Then all nodes move at once, twice. The first time
// --cluster has the new addresses, the second time --join has the address of one
// node.
func moveAll(x *runEnv) {
	x.leader()
	nodes := x.cluster.Nodes()
	for _, n := range nodes {
		x.addFault("move", nil, "%s moves", x.label(n))
		n.Term()
		n.Move()
		n.Restart()
		x.heal()
	}
	one := nodes[x.rand.IntN(len(nodes))]
	for _, how := range []struct {
		what   string
		inform func(*testbed.Node)
	}{
		{"--cluster has the new addresses", func(*testbed.Node) {}},
		{"--join has " + one.Name + "'s address", func(n *testbed.Node) { n.FindClusterAt(one) }},
	} {
		for _, n := range nodes {
			x.markDown(n)
		}
		x.addFault("move", nil, "all nodes move; %s", how.what)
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
		x.heal()
	}
}

// removedNodesReturn removes a node, and replaces a dead node with a new one of the same
// name. When the two old nodes return, the cluster must reject them permanently.
func removedNodesReturn(x *runEnv) {
	x.addStandby(spareName)
	gone := x.follower()
	for gone.Name == spareName {
		gone = x.follower()
	}
	x.requestChange(gone.Name+" leaves", &doozerpb.WishRequest{Message: "a drill", Wish: &doozerpb.WishRequest_Remove{Remove: x.idOf(gone)}})
	x.checkExit(gone.Name+", which was removed", gone.ExitStatus(), removedStatus, gone.Output(), "removed")
	x.cluster.Retire(gone)
	dead := x.follower()
	voters := x.voters()
	x.addFault("kill", nil, "kill -9 %s permanently", x.label(dead))
	dead.Kill()
	x.cluster.Retire(dead)
	x.cluster.Join(dead.Name).WaitReady()
	x.await("the new "+dead.Name+" is a voter", func() bool {
		return x.voters() == voters && len(x.members()) == len(x.cluster.Nodes())
	})
	for _, n := range []*testbed.Node{gone, dead} {
		x.addFault("return", nil, "the old %s returns", n.Name)
		n.Start()
		x.checkExit("the old "+n.Name, n.ExitStatus(), removedStatus, n.Output(), "removed|replaced")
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
func atStandbys(x *runEnv) {
	s := &standbyClients{standbys: []*testbed.Node{x.addStandby(spareName), x.addStandby(spareName + "2")}}
	open := func() *client.Client { return x.cluster.ClientOf(x.cluster.URI(s.standbys...) + "&stay=named") }
	s.callers = []*caller{{c: open(), pause: callPause}, {c: open(), pause: callPause}, {c: open(), pause: sessionPause, session: true}}
	for _, k := range s.callers {
		x.load.start(k, x.rand)
	}
	x.watchers.startMirror(s.callers[0].c, "mirror at the standbys", x.seed)
	s.check(x)
	used := func(x *runEnv) []*testbed.Node { return []*testbed.Node{s.nodeOf(x, s.callers[0])} }
	for _, fault := range []step{kill(theLeader), pause(used), kill(used)} {
		fault(x)
		s.check(x)
		x.heal()
		x.awaitReady()
	}
}

// check waits until every caller has completed new writes, and checks that it is
// still at a standby.
func (s *standbyClients) check(x *runEnv) {
	var err error
	for _, k := range s.callers {
		target := k.written.Load() + stayWrites
		x.await("clients at the standbys write: "+x.currentFaults(), func() bool { return k.written.Load() >= target })
		if n := s.nodeOf(x, k); !slices.Contains(s.standbys, n) {
			err = fmt.Errorf("a client that must stay at the standbys uses node %s", n.Name)
		}
	}
	x.addCheck("clients stay", err, "%d clients continued to write through standbys", len(s.callers))
}

// nodeOf returns the node that the calls of k go to.
func (s *standbyClients) nodeOf(x *runEnv, k *caller) *testbed.Node {
	i := -1
	x.await("a client at the standbys reaches a node", func() bool {
		self, err := k.c.Self(x.ctx)
		i = slices.IndexFunc(x.cluster.Nodes(), func(n *testbed.Node) bool { return n.Name == self.Name })
		return err == nil && i >= 0
	})
	return x.cluster.Nodes()[i]
}
