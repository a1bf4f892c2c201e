package drill

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/drill/testbed"
)

// partition cuts the directions that the chosen shape selects.
func partition(pick func(env *runEnv, n int) cutShape) step {
	return func(env *runEnv) {
		l := env.leader()
		nodes := append([]*testbed.Node{l}, shuffled(env, env.cluster.Others(l))...)
		s := pick(env, len(nodes))
		var cuts []string
		for i, from := range nodes {
			for j, to := range nodes {
				if i == j || !s.cut(i, j) {
					continue
				}
				env.cluster.CutOneWay(from, to)
				env.cut[[2]string{from.Name, to.Name}] = true
				cuts = append(cuts, from.Name+">"+to.Name)
			}
		}
		env.addFault("cut", env.cluster.Heal, "%s, %s leads: %s", s.name, l.Name, strings.Join(cuts, " "))
	}
}

func shuffled(env *runEnv, nodes []*testbed.Node) []*testbed.Node {
	env.rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// isolate cuts nodes off from all others. When it heals the links, it resets their
// connections. This discards the buffered messages, so the node has to get them
// again from the log, or in a snapshot if the log no longer has them. Clients and
// watches can still reach the isolated nodes.
func isolate(w selector) step {
	return func(env *runEnv) {
		for _, n := range w(env) {
			others := env.cluster.Others(n)
			env.cluster.Cut(n, others...)
			for _, o := range others {
				env.cut[[2]string{n.Name, o.Name}], env.cut[[2]string{o.Name, n.Name}] = true, true
			}
			env.addFault("cut", func() {
				for _, o := range others {
					env.cluster.Link(n, o).Reset()
					env.cluster.Link(o, n).Reset()
				}
				env.cluster.Heal()
			}, "%s out of reach", env.label(n))
		}
	}
}

// cutRepeatedly applies one random shape after another.
func cutRepeatedly(times int) step {
	return func(env *runEnv) {
		for i := range times {
			partition(anyShape)(env)
			if i+1 < times {
				env.waitRandom(700 * time.Millisecond)
				env.heal()
			}
		}
	}
}

// shapesEach is the number of shapes that one run of cut-every tries.
const shapesEach = 10

// ShapeParts returns the number of parts into which the shapes for the given number
// of nodes are divided. A run of the drill cut-every tries part number seed modulo
// ShapeParts.
func ShapeParts(nodes int) int { return (len(everyShape(nodes)) + shapesEach - 1) / shapesEach }

// cutEvery tries all shapes of one part.
func cutEvery(env *runEnv) {
	all := everyShape(len(env.cluster.Nodes()))
	parts := ShapeParts(len(env.cluster.Nodes()))
	part := int(env.seed % uint64(parts))
	for i := part; i < len(all); i += parts {
		partition(func(*runEnv, int) cutShape { return all[i] })(env)
		env.load.resetWritesSinceFault()
		env.wait(300 * time.Millisecond)
		env.checkServing()
		env.heal()
	}
}

// slowLinks sets a random delay for each direction of each link.
func slowLinks(most time.Duration) step {
	return func(env *runEnv) {
		for _, l := range env.cluster.Links() {
			for _, d := range []proxy.Direction{proxy.Forward, proxy.Back} {
				l.Delay(d, time.Duration(env.rand.Int64N(int64(most))))
			}
		}
		env.addFault("delay", env.cluster.Heal, "links delayed by up to %v each way", most)
	}
}

// slowNode delays all traffic to and from a node.
func slowNode(w selector, by time.Duration) step {
	return func(env *runEnv) {
		for _, n := range w(env) {
			for _, o := range env.cluster.Others(n) {
				env.cluster.Link(n, o).Delay(proxy.Both, by)
				env.cluster.Link(o, n).Delay(proxy.Both, by)
			}
			env.addFault("delay", env.cluster.Heal, "links of %s delayed by %v each way", env.label(n), by)
		}
	}
}

// resets repeatedly resets connections between nodes.
func resets(times int) step {
	return func(env *runEnv) {
		env.addFault("reset", nil, "connections between nodes reset %d times", times)
		for range times {
			for _, l := range env.cluster.Links() {
				if env.rand.IntN(3) == 0 {
					l.Reset()
				}
			}
			env.waitRandom(200 * time.Millisecond)
		}
	}
}

// clientsCut cuts the links between clients and nodes.
func clientsCut(w selector) step {
	return func(env *runEnv) {
		nodes := w(env)
		env.clientsCutOff = len(nodes) == len(env.cluster.Nodes())
		for _, n := range nodes {
			env.noError(n.ClientLink().Cut(proxy.Both))
			env.addFault("client cut", n.ClientLink().Heal, "clients cut off from %s", env.label(n))
		}
	}
}

// clientsReset repeatedly resets client connections.
func clientsReset(times int) step {
	return func(env *runEnv) {
		env.addFault("client reset", nil, "client connections reset %d times", times)
		for range times {
			for _, n := range env.cluster.Nodes() {
				if env.rand.IntN(2) == 0 {
					n.ClientLink().Reset()
				}
			}
			env.waitRandom(200 * time.Millisecond)
		}
	}
}

// replyDropper selects the replies to clients that the links drop.
type replyDropper struct {
	every int64        // one in this many replies is dropped
	on    atomic.Bool  // no reply is dropped unless it is set
	count atomic.Int64 // replies seen while on was set
}

func (d *replyDropper) shouldDrop([]byte) bool { return d.on.Load() && d.count.Add(1)%d.every == 0 }

// dropReplies drops replies to clients after their requests have been executed.
func dropReplies(env *runEnv) {
	env.settings.replies.on.Store(true)
	env.addFault("lost replies", func() { env.settings.replies.on.Store(false) }, "one reply to clients in %d lost", env.settings.replies.every)
}
