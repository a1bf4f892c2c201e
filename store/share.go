package store

// This file and ranking.go choose what a full history drops at level 4. Exactness does not depend
// on that choice; see lost.go.
//
// The history has a recent part and an aged part. The recent part has the newest revs, up to half
// of each limit. Nothing is dropped from it, so readers of the whole tree, such as the archiver,
// never depend on how the rest is divided.
//
// Each file and directory has a share of the aged part. Counted in revs, the invariant is
//
//	share(file)      = the sum of its aged changes, where each of k changes of a rev counts 1/k
//	share(directory) = the sum of the shares of its entries
//
// Counted in bytes, a share also has the upkeep of its nodes. A full history begins at the root,
// descends to the largest share of each directory, and drops the oldest change of the file that it
// finds.
//
// For example, let the limit be 100 revs, of which 50 are aged:
//
//	/ 50    /app 30    /app/count 28
//	                   /app/limit  2
//	        /db  20    /db/host   20
//
// The next write ages one more rev, and the history has 101. /app is larger than /db, and count is
// larger than limit, so /app/count loses a change. If writes to /app/count keep aging, it loses one
// for each, and the other two files keep all of theirs.
//
// Records have only the last aged rev, and a Loader derives the shares. So every choice must
// depend only on the records, and never on the order in which the shares were built.

// The history is limited both in revs and in bytes.
const (
	byRevs = iota
	byBytes
	measures
)

// wholeRev is the weight of a rev. Its changes divide that among them.
const wholeRev = 1 << 32

// weights is the size of some changes.
type weights struct {
	size     [measures]int64 // in the unit of wholeRev, and in bytes
	replaces int64           // number of changes that follow another version
}

func (w *weights) add(other weights) {
	w.size[byRevs] += other.size[byRevs]
	w.size[byBytes] += other.size[byBytes]
	w.replaces += other.replaces
}

func (w weights) negated() weights {
	return weights{[measures]int64{-w.size[byRevs], -w.size[byBytes]}, -w.replaces}
}

func (w *weights) empty() bool { return w.size[byRevs] == 0 }

// weigh sets the fields of level 4. previous is the version before c, or nil.
func (c *change) weigh(parts int, previous *Event) {
	c.parts = uint16(parts)
	if previous != nil {
		c.replaced = uint32(previous.pastCost())
	}
}

// weight returns the part of a rev that c is.
func (c *change) weight() int64 { return wholeRev / int64(c.parts) }

func (c *change) weights() weights {
	return weights{[measures]int64{c.weight(), changeOverhead + int64(c.replaced)}, min(1, int64(c.replaced))}
}

// share is the size of the aged changes at and below a node. It exists while there is one, and
// always for the root.
type share struct {
	weights
	node   *node
	upkeep int64 // the part of its bytes that the node itself needs
	last   int64 // the newest rev that has aged

	// The shares of a directory's children form a list, in no particular order.
	first, next, prev *share

	rankings [measures]*ranking // of the children; nil until it is needed
	class    [measures]*class   // its place in the rankings of its parent
	index    [measures]int32    // in that class
}

// upkeep returns the memory that n needs only for the history, apart from its changes.
func (n *node) upkeep() int64 {
	bytes := int64(shareOverhead)
	if n.head != nil && n.head.Del() {
		bytes += n.head.pastCost()
	}
	if n.dir != nil && !n.isDir() {
		bytes += n.dirCost()
	}
	return bytes
}

// startShares builds the shares of a store whose history is complete.
func (s *Store) startShares() {
	s.root.share = &share{node: s.root}
	for _, c := range s.history.since(0) {
		if c.rev > s.aged {
			break
		}
		s.age(c)
	}
}

// trimShares ages the revs that are no longer recent, and drops aged changes until the history
// is within its limits.
func (s *Store) trimShares() {
	aged := &s.root.share.size
	maxWeight := s.config.History * wholeRev
	half := s.config.HistoryBytes / 2
	lent := s.lent()
	for {
		weight := s.history.weight
		bytes := s.pastBytes()
		var due []change
		if weight-aged[byRevs] > maxWeight/2 || bytes-aged[byBytes] > half+lent {
			due = s.oldestRecent()
		}
		switch {
		case due != nil:
			s.aged = due[0].rev
			for _, c := range due {
				s.age(c)
			}
		case weight > maxWeight && aged[byRevs] > 0:
			s.dropLargest(byRevs)
		case bytes > s.config.HistoryBytes+lent && aged[byBytes] > half: // a huge last rev leaves that half alone
			s.dropLargest(byBytes)
		default:
			s.history.compact()
			return
		}
	}
}

// oldestRecent returns the slots of the oldest recent rev, or nil if that is the last rev.
func (s *Store) oldestRecent() []change {
	rest := s.history.since(s.aged + 1)
	for len(rest) > 0 && rest[0].discarded() {
		rest = rest[1:]
	}
	if len(rest) == 0 || rest[0].rev == s.rev {
		return nil
	}
	first, _ := cutRev(rest)
	return first
}

// age adds c to the shares of its file and of the directories above.
func (s *Store) age(c change) {
	if c.discarded() {
		return
	}
	s.shareOf(c.node)
	for n := c.node; n != nil; n = n.parent {
		n.share.last = c.rev
	}
	s.updateShares(c.node, c.weights())
}

// shareOf returns the share of n, and creates it and those above if necessary.
func (s *Store) shareOf(n *node) *share {
	if n.share != nil {
		return n.share
	}
	up := s.shareOf(n.parent)
	n.share = &share{node: n, next: up.first}
	if up.first != nil {
		up.first.prev = n.share
	}
	up.first = n.share
	s.charges.shares += shareOverhead
	return n.share
}

// removeShare removes the share of n, which is empty.
func (s *Store) removeShare(n *node) {
	sh := n.share
	if sh.prev != nil {
		sh.prev.next = sh.next
	} else {
		n.parent.share.first = sh.next
	}
	if sh.next != nil {
		sh.next.prev = sh.prev
	}
	n.share = nil
	s.charges.shares -= shareOverhead
}

// updateShares adds delta to the shares at and above n, and ranks them again. It must also be
// called when n has appeared, disappeared or lost a recent change. n may have been pruned.
func (s *Store) updateShares(n *node, delta weights) {
	for ; n != s.root; n = n.parent {
		sh := n.share
		if sh == nil {
			continue
		}
		sh.add(delta)
		var upkeep int64
		if !sh.empty() {
			upkeep = n.upkeep()
		}
		sh.size[byBytes] += upkeep - sh.upkeep
		delta.size[byBytes] += upkeep - sh.upkeep
		sh.upkeep = upkeep
		if sh != s.dropping || sh.empty() {
			n.parent.share.place(sh)
		}
		if sh.empty() {
			s.removeShare(n)
		}
	}
	s.root.share.add(delta)
}

// place updates the rankings of sh after its child kid has changed.
func (sh *share) place(kid *share) {
	for _, r := range sh.rankings {
		if r != nil {
			r.place(kid)
		}
	}
}

// dropLargest descends to the largest share by one measure, and drops at least one change.
func (s *Store) dropLargest(by int) {
	sh := s.root.share
	for sh.node.dir != nil {
		if rev := sh.node.changeUpTo(s.aged); rev > 0 {
			// The name was also a file. Its changes go first, with the older ones below it.
			s.dropThrough(sh.node, rev, nil)
			return
		}
		c := sh.ranking(by).largest()
		sh = c.list[0].share
		if c.isCrowd() && len(c.list) > 1 {
			s.dropShare(sh) // what remained of it would join a crowd of smaller entries
			return
		}
	}
	s.dropChange(sh.node)
}

// dropShare drops all changes of sh. The result does not depend on their order.
func (s *Store) dropShare(sh *share) {
	s.dropping = sh
	for !sh.empty() {
		leaf := sh
		for leaf.first != nil {
			leaf = leaf.first
		}
		s.dropChange(leaf.node)
	}
	s.dropping = nil
}
