package stream

import (
	"math"
	"strings"
)

// place is a key, or a field of a hash. part is wholeKey, anyField, or ":" and the field.
type place struct{ db, key, part string }

const (
	wholeKey = ""
	anyField = "*"
)

// SplitDeletions separates the deletions that may be expirations or evictions from the other
// commands that a master has sent. A deletion stays among the writes if a later one uses its
// key or field, because their order matters. It also stays if an earlier one has overwritten
// it, since a replay would otherwise bring back a released lock.
func SplitDeletions(stream []byte) (writes, deletions []byte) {
	// The deletions of a place or database stay if they come before the command with this number.
	until := make(map[place]int)
	swapped := make(map[string]int)
	extend := func(p place, n int) {
		if _, deleted := until[p]; deleted {
			until[p] = n
		}
	}
	n, lastWrite := 0, 0
	for db, c := range all(stream) {
		n++
		switch {
		case c.Name == "SWAPDB":
			swapped[string(c.Args[0])] = n
			swapped[string(c.Args[1])] = n
		case c.Name == "HDEL":
			key := string(c.Args[0])
			until[place{db, key, wholeKey}] += 0 // adds the place
			for _, field := range c.Args[1:] {
				until[place{db, key, ":" + string(field)}] += 0
			}
		case c.deletesOneKey():
			until[place{db, string(c.Args[0]), anyField}] += 0
		default:
			c.uses(db, func(p place, _ bool) {
				lastWrite = n
				extend(p, n)
			})
		}
	}

	writes = make([]byte, 0, len(stream))
	route := func(raw []byte, p place) {
		if n < max(until[p], until[place{p.db, p.key, wholeKey}], swapped[p.db]) {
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
