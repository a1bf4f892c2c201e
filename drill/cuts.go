package drill

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/drill/testbed"
)

// partition cuts the directions that the chosen shape selects.
func partition(pick func(x *scene, n int) shape) step {
	return func(x *scene) {
		l := x.leader()
		nodes := append([]*testbed.Node{l}, shuffled(x, x.c.Others(l))...)
		s := pick(x, len(nodes))
		var cuts []string
		for i, from := range nodes {
			for j, to := range nodes {
				if i == j || !s.cut(i, j) {
					continue
				}
				x.c.CutOneWay(from, to)
				x.cut[[2]string{from.Name, to.Name}] = true
				cuts = append(cuts, from.Name+">"+to.Name)
			}
		}
		x.addFault("cut", x.c.Heal, "%s, %s leads: %s", s.name, l.Name, strings.Join(cuts, " "))
	}
}

func shuffled(x *scene, nodes []*testbed.Node) []*testbed.Node {
	x.r.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// isolate cuts nodes off from all others. When it heals the links, it resets their
// connections. This discards the buffered messages, so the node has to get them
// again from the log, or in a snapshot if the log no longer has them. Clients and
// watches can still reach the isolated nodes.
func isolate(w selector) step {
	return func(x *scene) {
		for _, n := range w(x) {
			others := x.c.Others(n)
			x.c.Cut(n, others...)
			for _, o := range others {
				x.cut[[2]string{n.Name, o.Name}], x.cut[[2]string{o.Name, n.Name}] = true, true
			}
			x.addFault("cut", func() {
				for _, o := range others {
					x.c.Link(n, o).Reset()
					x.c.Link(o, n).Reset()
				}
				x.c.Heal()
			}, "%s out of reach", x.label(n))
		}
	}
}

// cutRepeatedly applies one random shape after another.
func cutRepeatedly(times int) step {
	return func(x *scene) {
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
func cutEvery(x *scene) {
	all := everyShape(len(x.c.Nodes()))
	parts := ShapeParts(len(x.c.Nodes()))
	part := int(x.seed % uint64(parts))
	for i := part; i < len(all); i += parts {
		partition(func(*scene, int) shape { return all[i] })(x)
		x.load.resetFresh()
		x.wait(300 * time.Millisecond)
		x.checkServing()
		x.heal()
	}
}

// slowLinks sets a random delay for each direction of each link.
func slowLinks(most time.Duration) step {
	return func(x *scene) {
		for _, l := range x.c.Links() {
			for _, d := range []proxy.Direction{proxy.Forward, proxy.Back} {
				l.Delay(d, time.Duration(x.r.Int64N(int64(most))))
			}
		}
		x.addFault("delay", x.c.Heal, "links delayed by up to %v each way", most)
	}
}

// slowNode delays all traffic to and from a node.
func slowNode(w selector, by time.Duration) step {
	return func(x *scene) {
		for _, n := range w(x) {
			for _, o := range x.c.Others(n) {
				x.c.Link(n, o).Delay(proxy.Both, by)
				x.c.Link(o, n).Delay(proxy.Both, by)
			}
			x.addFault("delay", x.c.Heal, "links of %s delayed by %v each way", x.label(n), by)
		}
	}
}

// resets repeatedly resets connections between nodes.
func resets(times int) step {
	return func(x *scene) {
		x.addFault("reset", nil, "connections between nodes reset %d times", times)
		for range times {
			for _, l := range x.c.Links() {
				if x.r.IntN(3) == 0 {
					l.Reset()
				}
			}
			x.waitRandom(200 * time.Millisecond)
		}
	}
}

// clientsCut cuts the links between clients and nodes.
func clientsCut(w selector) step {
	return func(x *scene) {
		nodes := w(x)
		x.clientsCutOff = len(nodes) == len(x.c.Nodes())
		for _, n := range nodes {
			x.noError(n.Front().Cut(proxy.Both))
			x.addFault("client cut", n.Front().Heal, "clients cut off from %s", x.label(n))
		}
	}
}

// clientsReset repeatedly resets client connections.
func clientsReset(times int) step {
	return func(x *scene) {
		x.addFault("client reset", nil, "client connections reset %d times", times)
		for range times {
			for _, n := range x.c.Nodes() {
				if x.r.IntN(2) == 0 {
					n.Front().Reset()
				}
			}
			x.waitRandom(200 * time.Millisecond)
		}
	}
}

// replyLoser selects every nth reply while on is true. n is the field every.
type replyLoser struct {
	every int64
	on    atomic.Bool
	count atomic.Int64
}

func (l *replyLoser) lose([]byte) bool { return l.on.Load() && l.count.Add(1)%l.every == 0 }

// lostReplies drops replies to clients after their requests have been executed.
func lostReplies(x *scene) {
	x.o.replies.on.Store(true)
	x.addFault("lost replies", func() { x.o.replies.on.Store(false) }, "one reply to clients in %d lost", x.o.replies.every)
}
