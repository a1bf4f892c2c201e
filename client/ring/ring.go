package ring

import (
	"cmp"
	"math/bits"
	"slices"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// Node is a node of a Ring. It is immutable.
type Node struct {
	Name string
	// Addr is the node's address, from the ring file or from the file that Ref
	// names. It is empty while the address is unknown.
	Addr   string
	Ref    string
	Weight Weight
	Zone   string
	State  State
}

// Ring is one epoch of a ring. It is immutable and safe for concurrent use.
//
// While nodes join or drain, a ring has two sets of nodes that keys are distributed
// to: the current nodes, which are up or draining, and the future nodes, which are
// up or joining. With HRW and MD5, keys belong to the future nodes at once. With
// Slots they belong to the current nodes until each slot has been taken over. Both
// returns the owners in both sets.
type Ring struct {
	epoch int64
	file  *File
	nodes []Node // sorted by name

	// first has the owner of each part, or noNode. It is nil for md5.
	first []uint16
	// rows has Copies owners per part. Missing owners are noNode.
	rows []uint16
	// ownerPool has the nodes that own the keys.
	ownerPool *nodePool
	// otherPool has the nodes on the other side of a migration, and is otherwise nil.
	otherPool *nodePool
	// otherFirst has otherPool's owner of each part.
	otherFirst []uint16
}

// noNode is the table entry that means no node.
const noNode = 1<<16 - 1

// New returns the ring that f describes. epoch is the rev of the ring's file, or 0
// if there is no file. New fills in the defaults of f and keeps f, so the caller
// must not change it afterwards. If f is invalid, the error wraps ErrBadFile.
func New(f *File, epoch int64) (*Ring, error) { return build(f, epoch, nil) }

// build implements New. It reuses the tables of old as far as possible. If only
// addresses have changed, it reuses all of them.
func build(f *File, epoch int64, old *Ring) (*Ring, error) {
	if err := f.Check(); err != nil {
		return nil, err
	}
	r := &Ring{epoch: epoch, file: f}
	for _, name := range f.names() {
		s := f.Nodes[name]
		r.nodes = append(r.nodes, Node{Name: name, Addr: s.Addr, Ref: s.Ref, Weight: s.Weight, Zone: s.Zone, State: s.State})
	}
	if old != nil && sameTables(old.file, f) {
		r.first = old.first
		r.rows = old.rows
		r.ownerPool = old.ownerPool
		r.otherPool = old.otherPool
		r.otherFirst = old.otherFirst
		return r, nil
	}
	owns, others := isFuture, isCurrent
	owners, next := f.Slots, f.Slots
	if f.Algo == Slots {
		owns, others = isCurrent, isFuture
		next = f.finalOwners()
	}
	r.ownerPool = r.pool(owns, owners)
	if f.migrating() {
		r.otherPool = r.pool(others, next)
	}
	if f.Algo != MD5 {
		r.first, r.rows = flatten(r.ownerPool, f.Parts, f.Copies, r.previousTableOf(old, r.ownerPool))
		if r.otherPool != nil {
			r.otherFirst, _ = flatten(r.otherPool, f.Parts, 1, r.previousTableOf(old, r.otherPool))
		}
	}
	return r, nil
}

// isCurrent and isFuture select the nodes of the two pools of a migration.
func isCurrent(s State) bool { return s == Up || s == Draining }
func isFuture(s State) bool  { return s == Up || s == Joining }

// pool returns the pool of the nodes whose state satisfies serves.
func (r *Ring) pool(serves func(State) bool, owners []string) *nodePool {
	p := newPool(r.nodes, serves, r.file.Spread == SpreadZone)
	switch r.file.Algo {
	case MD5:
		p.circle = circleOf(r.nodes, p.members, r.file.Points)
	case Slots:
		index := make(map[string]int)
		for i, n := range r.nodes {
			if n.State != Down {
				index[n.Name] = i
			}
		}
		p.owners = make([]int, len(owners))
		for slot, name := range owners {
			i, ok := index[name]
			if !ok {
				i = none
			}
			p.owners[slot] = i
		}
	}
	return p
}

// finalOwners returns the owner of each slot after all moves.
func (f *File) finalOwners() []string {
	after := make([]string, len(f.Slots))
	for i := range after {
		after[i] = cmp.Or(f.next(i), f.Slots[i])
	}
	return after
}

// migrating reports whether some keys have two owners.
func (f *File) migrating() bool {
	for _, s := range f.Nodes {
		if s.State == Joining || s.State == Draining {
			return true
		}
	}
	return slices.ContainsFunc(f.Next, func(next string) bool { return next != "" })
}

// Epoch returns the rev of the file from which the ring was built.
func (r *Ring) Epoch() int64 { return r.epoch }

// File returns a copy of the file from which the ring was built.
func (r *Ring) File() *File { return r.file.Clone() }

// Nodes returns all nodes, in any state, sorted by name.
func (r *Ring) Nodes() []Node { return append([]Node(nil), r.nodes...) }

// Node returns the node with the given name, or nil.
func (r *Ring) Node(name string) *Node {
	i, found := slices.BinarySearchFunc(r.nodes, name, func(n Node, name string) int { return strings.Compare(n.Name, name) })
	if !found {
		return nil
	}
	return &r.nodes[i]
}

// Migrating reports whether some keys have two owners. See Both.
func (r *Ring) Migrating() bool { return r.otherPool != nil }

// Owner returns the node that owns key, or nil if the key has no owner. It does not
// allocate.
func (r *Ring) Owner(key string) *Node {
	if r.first == nil {
		return r.classicOwner(r.ownerPool, key)
	}
	part, _ := bits.Mul64(xxhash.Sum64String(key), uint64(len(r.first)))
	if i := int(r.first[part]); i < len(r.nodes) {
		return &r.nodes[i]
	}
	return nil
}

// Get returns the address of key's owner, or "" if the key has no owner.
func (r *Ring) Get(key string) string {
	if n := r.Owner(key); n != nil {
		return n.Addr
	}
	return ""
}

func (r *Ring) classicOwner(p *nodePool, key string) *Node {
	if len(p.circle) == 0 {
		return nil
	}
	i := successor(p.circle, keyPoint(key))
	if i == len(p.circle) {
		i = 0
	}
	return &r.nodes[p.circle[i].node]
}

// Owners appends the first n distinct owners of key to dst, in order of preference.
// It appends fewer if the ring doesn't have enough nodes. If the ring spreads
// copies over zones, the owners are in different zones as far as possible.
//
// Up to File.Copies owners come from a table and cost little more than one lookup.
// For more owners, each call ranks the nodes. Owners does not allocate if dst has
// enough capacity.
func (r *Ring) Owners(dst []*Node, key string, n int) []*Node {
	if r.first != nil && n <= r.file.Copies {
		at := Part(key, len(r.first)) * r.file.Copies
		for _, i := range r.rows[at : at+max(n, 0)] {
			if int(i) < len(r.nodes) {
				dst = append(dst, &r.nodes[i])
			}
		}
		return dst
	}
	return r.rank(dst, r.ownerPool, key, n)
}

// Others is like Owners but returns the nodes on the other side of a migration; see
// Both. If the ring is not migrating, it appends nothing.
func (r *Ring) Others(dst []*Node, key string, n int) []*Node {
	if r.otherPool == nil {
		return dst
	}
	return r.rank(dst, r.otherPool, key, n)
}

// rank appends the n best nodes of a pool for key. It does not allocate.
func (r *Ring) rank(dst []*Node, p *nodePool, key string, n int) []*Node {
	w := ownerWalk{p: p, members: p.members}
	if p.circle != nil {
		w.place = successor(p.circle, keyPoint(key))
		return r.appendNext(dst, &w, n)
	}
	var room ranks
	w.place = Part(key, r.file.Parts)
	w.r = &room
	return r.appendNext(dst, &w, n)
}

// appendNext appends the next n nodes of a walk.
func (r *Ring) appendNext(dst []*Node, w *ownerWalk, n int) []*Node {
	for ; n > 0; n-- {
		i := w.next()
		if i == none {
			break
		}
		dst = append(dst, &r.nodes[i])
	}
	return dst
}

// Both returns the owner of key. While the key moves between two nodes, it also
// returns the other of these nodes; otherwise other is nil.
//
// Write to both nodes. Read from the owner, and if it doesn't have the key, from
// the other node. With HRW and MD5, the owner is the node that the key moves to,
// and the other node still has the data. With Slots it is the reverse, so the owner
// always has the data.
func (r *Ring) Both(key string) (owner, other *Node) {
	owner = r.Owner(key)
	switch {
	case r.otherPool == nil:
		return owner, nil
	case r.first == nil:
		other = r.classicOwner(r.otherPool, key)
	default:
		if i := int(r.otherFirst[Part(key, len(r.first))]); i < len(r.nodes) {
			other = &r.nodes[i]
		}
	}
	if other == owner {
		other = nil
	}
	return owner, other
}

// Share describes the share of the keys that a node owns.
type Share struct {
	Node *Node
	// Share is the actual share, assuming that keys are distributed evenly. Ideal
	// is the share according to the weights. Both are 0 if the node owns no keys
	// because of its state.
	Share, Ideal float64
	// Parts is the number of parts or points that the node owns.
	Parts int
}

// Shares returns the share of each node, sorted by name.
func (r *Ring) Shares() []Share {
	shares := make([]Share, len(r.nodes))
	for i := range r.nodes {
		shares[i].Node = &r.nodes[i]
		if r.ownerPool.serving.has(i) {
			shares[i].Ideal = float64(r.ownerPool.weights[i]) / float64(r.ownerPool.total)
		}
	}
	for _, i := range r.first {
		if int(i) < len(shares) {
			shares[i].Parts++
			shares[i].Share += 1 / float64(len(r.first))
		}
	}
	for i, p := range r.ownerPool.circle {
		shares[p.node].Parts++
		shares[p.node].Share += arc(r.ownerPool.circle, i)
	}
	return shares
}

// withTexts returns a copy of r in which each node with a Ref has the address
// texts[Ref].
func (r *Ring) withTexts(texts map[string]string) *Ring {
	c := *r
	c.nodes = append([]Node(nil), r.nodes...)
	for i := range c.nodes {
		if n := &c.nodes[i]; n.Ref != "" {
			n.Addr = texts[n.Ref]
		}
	}
	return &c
}

// Load limits the load of each node when some keys are requested much more often
// than others. If a node is at its limit, requests go to the next node in the key's
// ranking (Mirrokni, Thorup, Zadimoghaddam: Consistent hashing with bounded loads,
// 2016). A Load counts only the requests of this process. It is safe for concurrent
// use.
type Load struct {
	factor float64

	mu     sync.Mutex // guards the fields below
	byNode map[string]int64
	total  int64
}

// NewLoad returns a Load that limits each node to factor times the mean load by
// weight, rounded up. A common factor is 1.25. A smaller factor distributes the
// load more evenly but sends more requests to other nodes than the owner. Factors
// below 1 count as 1.
func NewLoad(factor float64) *Load {
	return &Load{factor: max(factor, 1), byNode: make(map[string]int64)}
}

// Pick returns the first node in key's ranking that is below its limit, and counts
// a request for it until Done is called. If no node owns the key, it returns nil.
// Pick costs little more than Owner unless the owner is at its limit.
func (l *Load) Pick(r *Ring, key string) *Node {
	n := r.Owner(key)
	if n == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isBelowLimit(n, r.ownerPool.total) {
		for _, n = range r.Owners(nil, key, len(r.nodes)) {
			if l.isBelowLimit(n, r.ownerPool.total) {
				break
			}
		}
	}
	l.byNode[n.Name]++
	l.total++
	return n
}

// isBelowLimit reports whether n is below its limit. At least one node is always below its
// limit, because the limits add up to more than the load.
func (l *Load) isBelowLimit(n *Node, weight uint64) bool {
	limit := l.factor * float64(l.total+1) * float64(n.Weight) / float64(weight)
	return float64(l.byNode[n.Name]) < limit
}

// Done ends a request that Pick has counted for n.
func (l *Load) Done(n *Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byNode[n.Name] > 0 {
		l.total--
	}
	l.byNode[n.Name]--
	if l.byNode[n.Name] <= 0 {
		delete(l.byNode, n.Name)
	}
}
