package stream

import "bytes"

// SplitDeletions separates the deletions that may be expirations or evictions from the other
// commands that a master has sent. A deletion stays among the writes if a later one touches its
// key or field, because their order matters. It also stays if an earlier one has overwritten
// it, since a replay would otherwise bring back a released lock.
func SplitDeletions(stream []byte) (writes, deletions []byte) {
	touched := make(lastTouches)
	n := 0
	for db, c := range all(stream) {
		n++
		touched.record(db, c, n)
	}
	writes = make([]byte, 0, len(stream))
	deletions = make([]byte, 0, len(stream))
	changesData := false
	route := func(raw []byte, db, key, part string) {
		if n < max(touched.last(db, key, part), touched.last(db, key, wholeKey), touched.last(db, "", wholeDB)) {
			writes = append(writes, raw...)
			touched.add(db, key, part, forever)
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
		case c.Name == "PUBLISH" || c.Name == "SPUBLISH" || c.Name == "MULTI" || c.Name == "EXEC":
			writes = append(writes, c.Raw...)
		case c.Name == "HDEL":
			key := string(c.Args[0])
			for _, field := range c.Args[1:] {
				route(Encode(c.Name, key, string(field)), db, key, ":"+string(field))
			}
		case c.deletesOneKey():
			route(c.Raw, db, string(c.Args[0]), anyField)
		default:
			writes = append(writes, c.Raw...)
			changesData = true
		}
	}
	if !changesData { // a master that rejects writes still sends messages
		return nil, deletions
	}
	return writes, deletions
}

// deletesOneKey reports whether c may be the expiration of a key. Redis expires keys one by one.
func (c *Command) deletesOneKey() bool {
	return (c.Name == "DEL" || c.Name == "UNLINK") && len(c.Args) == 1
}

// CountExpirations returns the number of deletions in a part of an append-only file. ok reports
// that each write in the part may be an expiration or an eviction.
func CountExpirations(part []byte) (n int64, ok bool) {
	for len(part) > 0 {
		if part[0] == '#' { // a timestamp
			_, part, _ = bytes.Cut(part, []byte("\n"))
			continue
		}
		c, _ := First(part) // a command that can't be parsed has no name
		switch {
		case c.deletesOneKey(), c.Name == "HDEL":
			n++
		case c.Name == "SELECT", c.Name == "MULTI", c.Name == "EXEC":
		default:
			return 0, false
		}
		part = part[len(c.Raw):]
	}
	return n, true
}
