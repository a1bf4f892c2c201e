package drill

import (
	"fmt"
	"slices"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/cluster"
)

// stayWrites is the number of writes that each caller at the standbys must complete
// after each fault.
const stayWrites = 3

// staying is a group of callers and a watch that use only standbys.
type staying struct {
	standbys []*cluster.Node
	callers  []*caller
}

// atStandbys adds two standbys, and clients that stay at them. The clients must
// continue when the leader dies, and when their standby hangs or dies. Their calls
// and their watch pass the same checks as all others.
func atStandbys(x *scene) {
	s := &staying{standbys: []*cluster.Node{x.standby(spareName), x.standby(spareName + "2")}}
	open := func() *client.Client { return x.c.ClientOf(x.c.URI(s.standbys...) + "&stay=named") }
	s.callers = []*caller{{c: open(), pause: callPause}, {c: open(), pause: callPause}, {c: open(), pause: sessionPause, session: true}}
	for _, k := range s.callers {
		x.load.start(k, x.r)
	}
	x.watchers.startMirror(s.callers[0].c, "mirror at the standbys", x.seed)
	s.check(x)
	used := func(x *scene) []*cluster.Node { return []*cluster.Node{s.nodeOf(x, s.callers[0])} }
	for _, fault := range []step{kill(theLeader), pause(used), kill(used)} {
		fault(x)
		s.check(x)
		x.heal()
		x.ready()
	}
}

// check waits until every caller has completed new writes, and checks that it is
// still at a standby.
func (s *staying) check(x *scene) {
	var err error
	for _, k := range s.callers {
		target := k.written.Load() + stayWrites
		x.await("clients at the standbys write: "+x.current(), func() bool { return k.written.Load() >= target })
		if n := s.nodeOf(x, k); !slices.Contains(s.standbys, n) {
			err = fmt.Errorf("a client that must stay at the standbys uses node %s", n.Name)
		}
	}
	x.addCheck("clients stay", err, "%d clients continued to write through standbys", len(s.callers))
}

// nodeOf returns the node that the calls of k go to.
func (s *staying) nodeOf(x *scene, k *caller) *cluster.Node {
	i := -1
	x.await("a client at the standbys reaches a node", func() bool {
		self, err := k.c.Self(x.ctx)
		i = slices.IndexFunc(x.c.Nodes(), func(n *cluster.Node) bool { return n.Name == self.Name })
		return err == nil && i >= 0
	})
	return x.c.Nodes()[i]
}
