package ring

import (
	"cmp"
	"errors"
	"maps"
	"math/bits"
	"slices"
	"strings"
)

// Move describes the keys that move from one node to another. From is "" if the
// keys had no owner, and To is "" if they will have none.
type Move struct {
	From, To string
	// Share is the share of all keys, assuming that keys are distributed evenly.
	// Parts is the number of parts of the ring that move, or 0 for MD5.
	Share float64
	Parts int
}

// ErrShape means that the two rings divide keys in different ways, so any key may
// move.
var ErrShape = errors.New("the rings differ in algo or parts")

// Moves returns the keys that have different owners in two rings, the largest move
// first, and their total share. If the rings differ in Algo or Parts, it returns
// ErrShape.
func Moves(a, b *Ring) (moves []Move, total float64, err error) {
	if a.file.Algo != b.file.Algo || a.file.Parts != b.file.Parts {
		return nil, 0, ErrShape
	}
	sums := make(map[[2]string]Move)
	move := func(from, to string, share float64, parts int) {
		if from == to {
			return
		}
		m := sums[[2]string{from, to}]
		sums[[2]string{from, to}] = Move{From: from, To: to, Share: m.Share + share, Parts: m.Parts + parts}
		total += share
	}
	for part := range a.first {
		move(a.nameAt(part), b.nameAt(part), 1/float64(len(a.first)), 1)
	}
	if a.first == nil {
		arcs(a, b, func(from, to string, share float64) { move(from, to, share, 0) })
	}
	moves = slices.SortedFunc(maps.Values(sums), func(a, b Move) int {
		return cmp.Or(cmp.Compare(b.Share, a.Share), strings.Compare(a.From, b.From), strings.Compare(a.To, b.To))
	})
	return moves, total, nil
}

// nameAt returns the name of a part's owner, or "".
func (r *Ring) nameAt(part int) string {
	if i := int(r.first[part]); i < len(r.nodes) {
		return r.nodes[i].Name
	}
	return ""
}

// arcs merges the points of two circles and calls each(from, to, share) for every
// arc between neighboring points.
func arcs(a, b *Ring, each func(from, to string, share float64)) {
	all := slices.Concat(a.ownerPool.circle, b.ownerPool.circle)
	slices.SortFunc(all, func(a, b point) int { return cmp.Or(cmp.Compare(a.hi, b.hi), cmp.Compare(a.lo, b.lo)) })
	all = slices.CompactFunc(all, func(a, b point) bool { return a.hi == b.hi && a.lo == b.lo })
	owner := func(r *Ring, at point) string {
		if len(r.ownerPool.circle) == 0 {
			return ""
		}
		// If r has this point, the keys just before it belong to it. Otherwise they
		// belong to the next point of r.
		lo, borrow := bits.Sub64(at.lo, 1, 0)
		i := successor(r.ownerPool.circle, point{hi: at.hi - borrow, lo: lo})
		return r.nodes[r.ownerPool.circle[i%len(r.ownerPool.circle)].node].Name
	}
	for i := range all {
		each(owner(a, all[i]), owner(b, all[i]), arc(all, i))
	}
}
