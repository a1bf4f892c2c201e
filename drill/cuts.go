package drill

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/drill/testbed"
)

// partition cuts the directions that the chosen shape selects.
func partition(pick func(x *runEnv, n int) cutShape) step {
	return func(x *runEnv) {
		l := x.leader()
		nodes := append([]*testbed.Node{l}, shuffled(x, x.cluster.Others(l))...)
		s := pick(x, len(nodes))
		var cuts []string
		for i, from := range nodes {
			for j, to := range nodes {
				if i == j || !s.cut(i, j) {
					continue
				}
				x.cluster.CutOneWay(from, to)
				x.cut[[2]string{from.Name, to.Name}] = true
				cuts = append(cuts, from.Name+">"+to.Name)
			}
		}
		x.addFault("cut", x.cluster.Heal, "%s, %s leads: %s", s.name, l.Name, strings.Join(cuts, " "))
	}
}

func shuffled(x *runEnv, nodes []*testbed.Node) []*testbed.Node {
	x.rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// isolate cuts nodes off from all others. When it heals the links, it resets their
// connections. This discards the buffered messages, so the node has to get them
// again from the log, or in a snapshot if the log no longer has them. Clients and
// watches can still reach the isolated nodes.
func isolate(w selector) step {
	return func(x *runEnv) {
		for _, n := range w(x) {
			others := x.cluster.Others(n)
			x.cluster.Cut(n, others...)
			for _, o := range others {
				x.cut[[2]string{n.Name, o.Name}], x.cut[[2]string{o.Name, n.Name}] = true, true
			}
			x.addFault("cut", func() {
				for _, o := range others {
					x.cluster.Link(n, o).Reset()
					x.cluster.Link(o, n).Reset()
				}
				x.cluster.Heal()
			}, "%s out of reach", x.label(n))
		}
	}
}

// cutRepeatedly applies one random shape after another.
func cutRepeatedly(times int) step {
	return func(x *runEnv) {
		for i := range times {
			partition(anyShape)(x)
			if i+1 < times {
				x.waitRandom(700 * time.Millisecond)
				x.heal()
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
func cutEvery(x *runEnv) {
	all := everyShape(len(x.cluster.Nodes()))
	parts := ShapeParts(len(x.cluster.Nodes()))
	part := int(x.seed % uint64(parts))
	for i := part; i < len(all); i += parts {
		partition(func(*runEnv, int) cutShape { return all[i] })(x)
		x.load.resetWritesSinceFault()
		x.wait(300 * time.Millisecond)
		x.checkServing()
		x.heal()
	}
}

// slowLinks sets a random delay for each direction of each link.
func slowLinks(most time.Duration) step {
	return func(x *runEnv) {
		for _, l := range x.cluster.Links() {
			for _, d := range []proxy.Direction{proxy.Forward, proxy.Back} {
				l.Delay(d, time.Duration(x.rand.Int64N(int64(most))))
			}
		}
		x.addFault("delay", x.cluster.Heal, "links delayed by up to %v each way", most)
	}
}

// slowNode delays all traffic to and from a node.
func slowNode(w selector, by time.Duration) step {
	return func(x *runEnv) {
		for _, n := range w(x) {
			for _, o := range x.cluster.Others(n) {
				x.cluster.Link(n, o).Delay(proxy.Both, by)
				x.cluster.Link(o, n).Delay(proxy.Both, by)
			}
			x.addFault("delay", x.cluster.Heal, "links of %s delayed by %v each way", x.label(n), by)
		}
	}
}

// resets repeatedly resets connections between nodes.
func resets(times int) step {
	return func(x *runEnv) {
		x.addFault("reset", nil, "connections between nodes reset %d times", times)
		for range times {
			for _, l := range x.cluster.Links() {
				if x.rand.IntN(3) == 0 {
					l.Reset()
				}
			}
			x.waitRandom(200 * time.Millisecond)
		}
	}
}

// clientsCut cuts the links between clients and nodes.
func clientsCut(w selector) step {
	return func(x *runEnv) {
		nodes := w(x)
		x.clientsCutOff = len(nodes) == len(x.cluster.Nodes())
		for _, n := range nodes {
			x.noError(n.ClientLink().Cut(proxy.Both))
			x.addFault("client cut", n.ClientLink().Heal, "clients cut off from %s", x.label(n))
		}
	}
}

// clientsReset repeatedly resets client connections.
func clientsReset(times int) step {
	return func(x *runEnv) {
		x.addFault("client reset", nil, "client connections reset %d times", times)
		for range times {
			for _, n := range x.cluster.Nodes() {
				if x.rand.IntN(2) == 0 {
					n.ClientLink().Reset()
				}
			}
			x.waitRandom(200 * time.Millisecond)
		}
	}
}

// replyDropper selects every nth reply while on is true. n is the field every.
type replyDropper struct {
	every int64
	on    atomic.Bool
	count atomic.Int64
}

func (d *replyDropper) shouldDrop([]byte) bool { return d.on.Load() && d.count.Add(1)%d.every == 0 }

// dropReplies drops replies to clients after their requests have been executed.
func dropReplies(x *runEnv) {
	x.settings.replies.on.Store(true)
	x.addFault("lost replies", func() { x.settings.replies.on.Store(false) }, "one reply to clients in %d lost", x.settings.replies.every)
}
