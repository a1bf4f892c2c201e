package ring

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"math/bits"
	"slices"
	"sort"
	"strconv"
)

// The classic ring. Each node has points on a circle: the md5 sums of "name:i" for
// i from 0, read as big-endian numbers of 128 bits. A key belongs to the first
// point that is larger than the key's md5 sum, or to the smallest point if there is
// no larger one. If two nodes have the same point, the point belongs to the node
// whose name sorts first.

// point is a point on the circle.
type point struct {
	hi, lo uint64
	node   int
}

func (a point) compare(b point) int {
	return cmp.Or(cmp.Compare(a.hi, b.hi), cmp.Compare(a.lo, b.lo), cmp.Compare(a.node, b.node))
}

// pointAt returns the point for a text.
func pointAt(text []byte) point {
	sum := md5.Sum(text)
	return point{hi: binary.BigEndian.Uint64(sum[:8]), lo: binary.BigEndian.Uint64(sum[8:])}
}

// keyPoint is like pointAt but doesn't allocate for keys of usual length.
func keyPoint(key string) point {
	var buf [128]byte
	return pointAt(append(buf[:0], key...))
}

// circleOf returns the points of the members in order.
func circleOf(nodes []Node, members []int, points int) []point {
	circle := []point{} // not nil, because nil means another algorithm
	for _, n := range members {
		text := append([]byte(nodes[n].Name), ':')
		for i := range pointsOf(points, nodes[n].Weight) {
			at := pointAt(strconv.AppendInt(text, int64(i), 10))
			at.node = n
			circle = append(circle, at)
		}
	}
	slices.SortFunc(circle, point.compare)
	return slices.CompactFunc(circle, func(a, b point) bool { return a.hi == b.hi && a.lo == b.lo })
}

// successor returns the index of the first point that is larger than key, or
// len(circle).
func successor(circle []point, key point) int {
	return sort.Search(len(circle), func(i int) bool {
		p := &circle[i]
		return p.hi > key.hi || p.hi == key.hi && p.lo > key.lo
	})
}

// clockwise returns the first node at or after index place that is not in without.
func (p *pool) clockwise(place int, without *nodeSet) int {
	for i := range len(p.circle) {
		if n := p.circle[(place+i)%len(p.circle)].node; !without.has(n) {
			return n
		}
	}
	return none
}

// arc returns the share of all keys that belong to point i.
func arc(circle []point, i int) float64 {
	if len(circle) == 1 {
		return 1
	}
	return distance(circle[(i+len(circle)-1)%len(circle)], circle[i])
}

// distance returns the clockwise distance from a to b as a share of the circle.
func distance(a, b point) float64 {
	lo, borrow := bits.Sub64(b.lo, a.lo, 0)
	hi := b.hi - a.hi - borrow
	return float64(hi)/(1<<64) + float64(lo)/(1<<64)/(1<<64)
}
