package ring

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"math/bits"
	"slices"
	"sort"
	"strconv"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// The hash functions of the algorithms hrw and slots. They use only integer
// arithmetic, so they give the same result on every machine and in every language.
// client/ring/FORMAT.md contains test vectors.

// Part returns the part that key belongs to, from 0 to n-1.
func Part(key string, n int) int {
	part, _ := bits.Mul64(xxhash.Sum64String(key), uint64(n))
	return int(part)
}

// nodeHash returns the hash that represents a node in rankings.
func nodeHash(name string) uint64 { return xxhash.Sum64String(name) }

// partHash returns the hash that represents a part in rankings. The hashes of parts
// 0, 1, ... are the outputs of splitmix64 with seed 0.
func partHash(part int) uint64 { return mix(uint64(part+1) * 0x9e3779b97f4a7c15) }

// mix is the finalizer of splitmix64 (Steele, Lea, Flood: Fast splittable
// pseudorandom number generators, 2014). It is a bijection in which every bit of x
// affects every bit of the result.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// draw returns a pseudorandom number for a node and a part. If all nodes have the
// same weight, the node with the largest number owns the part.
func draw(node, part uint64) uint64 { return mix(node ^ part) }

// logBits is the number of fractional bits in the results of cost.
const logBits = 38

// cost returns 64 - log2(u) in units of 2^-38. This is the logarithm that weighted
// rendezvous hashing requires (Schindelhauer, Schomaker: Weighted distributed hash
// tables, 2005), as an exact integer function. If nodes have different weights, the
// node with the smallest cost/weight owns the part.
//
// cost never increases with u. Its result is between 1 and 2^44, so the product
// with any weight fits into 64 bits. It interpolates linearly between the 1025
// entries of the table, which changes the shares by less than one part in ten
// thousand.
func cost(u uint64, table *[1025]uint64) uint64 {
	if u == 0 {
		u = 1
	}
	zeros := bits.LeadingZeros64(u)
	fraction := u << zeros << 1 // of the mantissa, without its leading 1
	i, rest := fraction>>54, fraction>>22&(1<<32-1)
	log := uint64(63-zeros)<<logBits + table[i] + (table[i+1]-table[i])*rest>>32
	return 64<<logBits - log
}

// logTable returns log2(1+i/1024) for i from 0 to 1024, in units of 2^-38, rounded
// down.
var logTable = sync.OnceValue(func() *[1025]uint64 {
	var t [1025]uint64
	for i := range 1024 {
		// x is a number from 1 to 2 in units of 2^-63. Squaring it doubles its
		// logarithm. The next bit of the logarithm is 1 if the square is at least
		// 2.
		x := uint64(1024+i) << 53
		for range logBits {
			t[i] <<= 1
			hi, lo := bits.Mul64(x, x)
			if hi>>63 == 1 {
				t[i]++
				x = hi
			} else {
				x = hi<<1 | lo>>63
			}
		}
	}
	t[1024] = 1 << logBits
	return &t
})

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
func (p *nodePool) clockwise(place int, without *nodeSet) int {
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
