package stream

// SplitDeletions separates the deletions that may be expirations or evictions from the other
// commands that a master has sent. A deletion stays among the writes if one of them touches
// its key or field, because their order matters.
func SplitDeletions(stream []byte) (writes, deletions []byte) {
	touched := make(places)
	for db, c := range all(stream) {
		touched.record(db, c)
	}
	writes = make([]byte, 0, len(stream))
	deletions = make([]byte, 0, len(stream))
	changesData := false
	route := func(raw []byte, db, key, part string) {
		if touched.has(db, key, part) || touched.has(db, key, wholeKey) || touched.has(db, "", wholeDB) {
			writes = append(writes, raw...)
		} else {
			deletions = append(deletions, raw...)
		}
	}
	for db, c := range all(stream) {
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
		case (c.Name == "DEL" || c.Name == "UNLINK") && len(c.Args) == 1: // Redis expires keys one by one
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
