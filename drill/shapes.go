package drill

import (
	"fmt"
	"slices"
)

// cutShape selects the directions to cut between nodes 0 to n-1. cut(i, j) means that
// messages from i to j are lost. Node 0 is the leader.
type cutShape struct {
	name string
	cut  func(i, j int) bool
}

// both returns a shape that cuts each selected link in both directions.
func both(name string, cut func(i, j int) bool) cutShape {
	return cutShape{name, func(i, j int) bool { return cut(i, j) || cut(j, i) }}
}

// fixed returns a function that always selects s.
func fixed(s cutShape) func(*runEnv, int) cutShape { return func(*runEnv, int) cutShape { return s } }

// oneOf returns a function that selects a random shape from all.
func oneOf(all ...cutShape) func(*runEnv, int) cutShape {
	return func(env *runEnv, _ int) cutShape { return all[env.rand.IntN(len(all))] }
}

var (
	leaderAlone = both("leader cut off", func(i, j int) bool { return i == 0 })
	// When this follower returns, it must not disturb the others.
	followerAlone = both("follower cut off", func(i, j int) bool { return i == 1 })
	leaderMute    = cutShape{"messages from the leader lost", func(i, j int) bool { return i == 0 }}
	leaderDeaf    = cutShape{"messages to the leader lost", func(i, j int) bool { return j == 0 }}
	followerMute  = cutShape{"messages from a follower lost", func(i, j int) bool { return i == 1 }}
	followerDeaf  = cutShape{"messages to a follower lost", func(i, j int) bool { return j == 1 }}
	leaderAndOne  = both("leader and one follower apart", func(i, j int) bool { return i == 0 && j == 1 })
	twoFollowers  = both("two followers apart", func(i, j int) bool { return i == 1 && j == 2 })
	oneCantHear   = cutShape{"messages from the leader to one follower lost", func(i, j int) bool { return i == 0 && j == 1 }}
	oneNotHeard   = cutShape{"messages from one follower to the leader lost", func(i, j int) bool { return i == 1 && j == 0 }}
	allApart      = both("every link cut", func(i, j int) bool { return true })
)

// halves splits the nodes into a majority and a minority. The leader may be in
// either part.
func halves(env *runEnv, n int) cutShape {
	minority := 1 + env.rand.IntN(n/2)
	inLeader := env.rand.IntN(2) == 0
	small := func(i int) bool {
		if inLeader {
			return i < minority
		}
		return i >= n-minority
	}
	name := fmt.Sprintf("%d and %d apart", minority, n-minority)
	return both(name, func(i, j int) bool { return small(i) && !small(j) })
}

// bridge splits the nodes into two halves that share one random node.
func bridge(env *runEnv, n int) cutShape {
	at := env.rand.IntN(n)
	side := func(i int) int { return ((i - at + n) % n) * 2 / (n + 1) }
	return both(fmt.Sprintf("bridge of %d nodes", n), func(i, j int) bool { return i != at && j != at && side(i) != side(j) })
}

// ring connects every node only to its two neighbors.
func ring(env *runEnv, n int) cutShape {
	return both("ring", func(i, j int) bool { d := (i - j + n) % n; return d != 1 && d != n-1 })
}

// oneWayRing lets every node send only to the next node. It is the ring for three
// nodes, where ring cuts nothing.
func oneWayRing(env *runEnv, n int) cutShape {
	return cutShape{"one-way ring", func(i, j int) bool { return (j-i+n)%n != 1 }}
}

// chain connects every node only to the previous and the next node.
func chain(env *runEnv, n int) cutShape {
	return both("chain", func(i, j int) bool { return i-j > 1 })
}

// star connects all nodes only to node 1, which is a follower.
func star(env *runEnv, n int) cutShape {
	return both("star", func(i, j int) bool { return i != 1 && j != 1 })
}

// anyShape cuts a random set of links or of single directions.
func anyShape(env *runEnv, n int) cutShape {
	return shapeOf(n, env.rand.Uint64(), env.rand.IntN(2) == 0)
}

// shapeOf returns a shape for n nodes that is encoded in the bits of an integer
// (which). Each set bit cuts a link between two nodes if whole is true, and
// otherwise one direction.
func shapeOf(n int, which uint64, whole bool) cutShape {
	bits := map[[2]int]bool{}
	k := 0
	for i := range n {
		for j := range n {
			if i == j || whole && i > j {
				continue
			}
			bits[[2]int{i, j}] = which>>k&1 == 1
			k++
		}
	}
	s := cutShape{"any directions", func(i, j int) bool { return bits[[2]int{i, j}] }}
	if whole {
		return both("any links", s.cut)
	}
	return s
}

// everyShape returns all different shapes for n nodes. Shapes that differ only in
// the numbers of the followers count as equal. For 3 nodes it includes every set of
// directions, and for 5 nodes every set of links.
func everyShape(n int) []cutShape {
	whole := n > 3
	bits := n * (n - 1)
	if whole {
		bits /= 2
	}
	seen := map[uint64]bool{}
	var all []cutShape
	for which := uint64(1); which < 1<<bits; which++ {
		s := shapeOf(n, which, whole)
		if key := s.key(n); !seen[key] {
			seen[key] = true
			s.name = fmt.Sprintf("shape %d", which)
			all = append(all, s)
		}
	}
	return all
}

// key returns the same value for shapes that differ only in the numbers of nodes 1
// to n-1.
func (s cutShape) key(n int) uint64 {
	least := ^uint64(0)
	order := make([]int, n)
	for i := range order {
		order[i] = i
	}
	for {
		key, bit := uint64(0), uint64(1)
		for i := range n {
			for j := range n {
				if s.cut(order[i], order[j]) && i != j {
					key |= bit
				}
				bit <<= 1
			}
		}
		least = min(least, key)
		if !nextOrder(order[1:]) {
			return least
		}
	}
}

// nextOrder changes p to the next permutation in lexical order. It returns false
// after the last one.
func nextOrder(p []int) bool {
	i := len(p) - 2
	for i >= 0 && p[i] > p[i+1] {
		i--
	}
	if i < 0 {
		return false
	}
	j := len(p) - 1
	for p[j] < p[i] {
		j--
	}
	p[i], p[j] = p[j], p[i]
	slices.Reverse(p[i+1:])
	return true
}
