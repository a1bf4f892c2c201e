package stream

import (
	"bytes"
	"slices"
	"strconv"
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
// key or field, because their order matters.
func SplitDeletions(stream []byte) (writes, deletions []byte) {
	var commands []Command
	selected := []string{"0"}
	for c, _ := First(stream); c.Raw != nil; c, _ = First(stream) {
		stream = stream[len(c.Raw):]
		commands = append(commands, c)
		if c.Name == "SELECT" {
			selected = append(selected, c.Args[0])
		}
	}
	var kept, moved [][]byte // the last command first
	used := make(map[place]bool)
	route := func(raw []byte, p place) {
		if used[p] || used[place{p.db, p.key, wholeKey}] {
			kept = append(kept, raw)
		} else {
			moved = append(moved, raw)
		}
	}
	for _, c := range slices.Backward(commands) {
		switch db := selected[len(selected)-1]; {
		case c.Name == "SELECT":
			selected = selected[:len(selected)-1]
			kept = append(kept, c.Raw)
			moved = append(moved, c.Raw)
		case c.Name == "HDEL":
			for _, field := range slices.Backward(c.Args[1:]) {
				route(Encode(c.Name, c.Args[0], field), place{db, c.Args[0], ":" + field})
			}
		case (c.Name == "DEL" || c.Name == "UNLINK") && len(c.Args) == 1: // Redis deletes keys one by one
			route(c.Raw, place{db, c.Args[0], anyField})
		case strings.HasSuffix(c.Name, "PUBLISH") && len(used) == 0: // a master that rejects writes accepts it
		default:
			kept = append(kept, c.Raw)
			c.mark(used, db)
		}
	}
	slices.Reverse(kept)
	slices.Reverse(moved)
	return bytes.Join(kept, nil), bytes.Join(moved, nil)
}

// mark adds the places that c uses. COMMAND GETKEYS would need another right, and omits fields.
func (c Command) mark(used map[place]bool, db string) {
	keys := c.Args[:min(1, len(c.Args))]
	switch c.Name {
	case "HSET", "HSETNX", "HSETEX", "HMSET", "HINCRBY", "HINCRBYFLOAT":
		used[place{db, c.Args[0], anyField}] = true
		for _, field := range pairNames(c.Args[1:]) {
			used[place{db, c.Args[0], ":" + field}] = true
		}
		return
	case "HPEXPIREAT", "HPERSIST", "DEL", "UNLINK", "PUBLISH", "SPUBLISH":
		return // an earlier deletion may as well follow these
	case "MOVE":
		used[place{c.Args[1], c.Args[0], wholeKey}] = true
	case "RENAME", "RENAMENX", "COPY", "SMOVE", "LMOVE", "RPOPLPUSH", "ZRANGESTORE", "GEOSEARCHSTORE", "XGROUP":
		keys = c.Args[:2]
	case "MSET", "MSETNX":
		keys = pairNames(c.Args)
	case "MSETEX":
		n, _ := strconv.Atoi(c.Args[0])
		keys = pairNames(c.Args[1 : 1+2*n])
	case "ZDIFFSTORE", "ZINTERSTORE", "ZUNIONSTORE":
		n, _ := strconv.Atoi(c.Args[1])
		keys = slices.Concat(keys, c.Args[2:2+n])
	case "SORT", "GEORADIUS", "GEORADIUSBYMEMBER":
		for i, option := range c.Args[:len(c.Args)-1] {
			if strings.EqualFold(option, "STORE") || strings.EqualFold(option, "STOREDIST") {
				used[place{db, c.Args[i+1], wholeKey}] = true
			}
		}
	case "BITOP", "PFMERGE", "SDIFFSTORE", "SINTERSTORE", "SUNIONSTORE":
		keys = c.Args
	}
	for _, key := range keys {
		used[place{db, key, wholeKey}] = true
	}
}

// pairNames returns the names in a list that ends with pairs of a name and a value.
func pairNames(args []string) (names []string) {
	for i := len(args) - 2; i >= 0; i -= 2 {
		names = append(names, args[i])
	}
	return names
}
