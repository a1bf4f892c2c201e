package ring

// nodeSet is a set of nodes by index. Its fixed size lets it live on the stack.
type nodeSet [MaxNodes / 64]uint64

func (s *nodeSet) add(i int)      { s[i/64] |= 1 << (i % 64) }
func (s *nodeSet) has(i int) bool { return s[i/64]>>(i%64)&1 != 0 }

func (s *nodeSet) union(o *nodeSet) {
	for i, w := range o {
		s[i] |= w
	}
}

// none is the index that means no node.
const none = -1

// nodePool is a set of nodes that keys are distributed to. With hrw and slots, it ranks
// the nodes for each part. With md5, it ranks them for each position on the circle.
// It is immutable.
type nodePool struct {
	// serving is the set of members.
	serving      nodeSet
	members      []int    // indexes of serving in ascending order, which is the order of names
	hashes       []uint64 // by node index
	weights      []uint64 // by node index
	total        uint64   // sum of the members' weights
	equalWeights bool     // all members have the same weight
	log          *[1025]uint64
	// zones contains, for each node, the nodes in its zone. It is nil unless copies
	// are spread over zones.
	zones []nodeSet
	// owners contains, for each slot, the node that the slot is assigned to, or
	// none. That node always ranks first. owners is nil unless the algorithm is
	// slots.
	owners []int
	// circle contains the points of an md5 ring. It is nil for other algorithms.
	circle []point
}

// newPool returns the pool of the nodes whose state satisfies serves.
func newPool(nodes []Node, serves func(State) bool, spread bool) *nodePool {
	p := &nodePool{equalWeights: true, log: logTable(), hashes: make([]uint64, len(nodes)), weights: make([]uint64, len(nodes))}
	for i, n := range nodes {
		p.hashes[i] = nodeHash(n.Name)
		p.weights[i] = uint64(n.Weight)
		if serves(n.State) {
			p.serving.add(i)
			p.members = append(p.members, i)
			p.total += p.weights[i]
			p.equalWeights = p.equalWeights && n.Weight == nodes[p.members[0]].Weight
		}
	}
	if spread {
		p.zones = zonesOf(nodes)
	}
	return p
}

// zonesOf returns, for each node, the set of nodes in its zone.
func zonesOf(nodes []Node) []nodeSet {
	byName := make(map[string]*nodeSet)
	for i, n := range nodes {
		if n.Zone != "" {
			if byName[n.Zone] == nil {
				byName[n.Zone] = new(nodeSet)
			}
			byName[n.Zone].add(i)
		}
	}
	zones := make([]nodeSet, len(nodes))
	for i, n := range nodes {
		if n.Zone != "" {
			zones[i] = *byName[n.Zone]
		} else {
			zones[i].add(i)
		}
	}
	return zones
}

// ranks contains a value for each node, by node index. If all weights are equal,
// the value is the result of draw, and the largest one wins. Otherwise the value is
// a cost, and the smallest cost/weight wins.
type ranks [MaxNodes]uint64

// rank computes the ranks of the given members for a part.
func (p *nodePool) rank(part int, members []int, r *ranks) {
	h := partHash(part)
	if p.equalWeights {
		for _, i := range members {
			r[i] = draw(p.hashes[i], h)
		}
		return
	}
	for _, i := range members {
		r[i] = cost(draw(p.hashes[i], h), p.log)
	}
}

// best returns the highest-ranking of the given members that is not in without.
// Ties are resolved by the larger draw, then by name.
func (p *nodePool) best(part int, members []int, r *ranks, without *nodeSet) int {
	best := none
	if p.equalWeights {
		for _, i := range members {
			if !without.has(i) && (best == none || r[i] > r[best] || r[i] == r[best] && i < best) {
				best = i
			}
		}
		return best
	}
	for _, i := range members {
		if !without.has(i) && (best == none || p.beats(part, i, best, r)) {
			best = i
		}
	}
	return best
}

// beats reports whether node i ranks before node j in a pool whose weights differ.
// It compares cost/weight without a division.
func (p *nodePool) beats(part, i, j int, r *ranks) bool {
	mine, its := r[i]*p.weights[j], r[j]*p.weights[i]
	if mine != its {
		return mine < its
	}
	h := partHash(part)
	a, b := draw(p.hashes[i], h), draw(p.hashes[j], h)
	return a > b || a == b && i < j
}

// ownerWalk finds the owners of a part, or of a position on the circle, one after the
// other.
type ownerWalk struct {
	p     *nodePool
	place int
	// members are the nodes to rank: the whole pool, or a subset that contains
	// all owners that will be requested.
	members []int
	// taken contains the nodes that were returned. without contains these nodes and
	// all nodes in the zones that were used in this round.
	taken, without nodeSet
	// r is the memory for the ranks. They are valid if ranked is set. A circle
	// needs no ranks.
	r      *ranks
	ranked bool
}

// next returns the next owner, or none after the last. If copies are spread over
// zones, each round returns one node of every zone.
func (w *ownerWalk) next() int {
	i := w.candidate()
	if i == none && w.without != w.taken {
		w.without = w.taken
		i = w.candidate()
	}
	if i == none {
		return none
	}
	w.taken.add(i)
	w.without.add(i)
	if w.p.zones != nil {
		w.without.union(&w.p.zones[i])
	}
	return i
}

func (w *ownerWalk) candidate() int {
	p := w.p
	if p.circle != nil {
		return p.clockwise(w.place, &w.without)
	}
	if p.owners != nil {
		if i := p.owners[w.place]; i != none && !w.without.has(i) {
			return i
		}
	}
	if !w.ranked {
		p.rank(w.place, w.members, w.r)
		w.ranked = true
	}
	return p.best(w.place, w.members, w.r, &w.without)
}
