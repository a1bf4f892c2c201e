package stream

import (
	"hash/maphash"
	"math"
	"strings"
)

// place is a key, or a field of a hash. part is wholeKey, anyField, or ":" and the field.
type place struct{ db, key, part string }

const (
	wholeKey = ""
	anyField = "*"
)

// digest stands for a place in a large map, at a quarter of its size.
type digest [2]uint64

var seeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func (p place) digest() digest {
	return digest{maphash.Comparable(seeds[0], p), maphash.Comparable(seeds[1], p)}
}

// SplitDeletions separates the deletions that may be expirations or evictions from the other
// commands that a master has sent. A deletion stays among the writes if a later one uses its
// key or field, because their order matters. It also stays if an earlier one has overwritten
// it, since a replay would otherwise bring back a released lock.
func SplitDeletions(stream []byte) (writes, deletions []byte) {
	// The deletions of a place or database stay if they come before the command with this number.
	until := make(map[digest]int)
	swapped := make(map[string]int)
	extend := func(p place, n int) {
		d := p.digest()
		if _, deleted := until[d]; deleted {
			until[d] = n
		}
	}
	track := func(p place) { until[p.digest()] += 0 }
	n, lastWrite := 0, 0
	for db, c := range all(stream) {
		n++
		switch {
		case c.Name == "SWAPDB":
			swapped[string(c.Args[0])] = n
			swapped[string(c.Args[1])] = n
		case c.Name == "HDEL":
			key := string(c.Args[0])
			track(place{db, key, wholeKey})
			for _, field := range c.Args[1:] {
				track(place{db, key, ":" + string(field)})
			}
		case c.deletesOneKey():
			track(place{db, string(c.Args[0]), anyField})
		default:
			c.uses(db, func(p place, _ bool) {
				lastWrite = n
				extend(p, n)
			})
		}
	}

	writes = make([]byte, 0, len(stream))
	deletions = make([]byte, 0, len(stream))
	route := func(raw []byte, p place) {
		key := place{p.db, p.key, wholeKey}
		if n < max(until[p.digest()], until[key.digest()], swapped[p.db]) {
			writes = append(writes, raw...)
			extend(p, math.MaxInt)
		} else {
			deletions = append(deletions, raw...)
		}
	}
	n = 0
	for db, c := range all(stream) {
		n++
		switch {
		case c.Name == "SELECT":
			writes = append(writes, c.Raw...)
			deletions = append(deletions, c.Raw...)
		case c.Name == "HDEL":
			key := string(c.Args[0])
			for _, field := range c.Args[1:] {
				route(Encode(c.Name, key, string(field)), place{db, key, ":" + string(field)})
			}
		case c.deletesOneKey():
			route(c.Raw, place{db, string(c.Args[0]), anyField})
		case strings.HasSuffix(c.Name, "PUBLISH") && n > lastWrite: // a master that rejects writes accepts it
		default:
			writes = append(writes, c.Raw...)
			c.uses(db, func(p place, overwrites bool) {
				if overwrites {
					extend(p, math.MaxInt)
				}
			})
		}
	}
	return writes, deletions
}

// deletesOneKey reports whether c may be the expiration of a key. Redis deletes keys one by one.
func (c Command) deletesOneKey() bool {
	return (c.Name == "DEL" || c.Name == "UNLINK") && len(c.Args) == 1
}
