package stream

import (
	"strconv"
	"strings"
)

// uses calls visit with the places that c uses, and reports whether c overwrites them. For an
// unknown command, that is its first argument. COMMAND GETKEYS would need another right, and
// omits fields.
func (c Command) uses(db string, visit func(p place, overwrites bool)) {
	args := c.Args
	// use visits the first of each step arguments.
	use := func(db string, keys [][]byte, step int, overwrites bool) {
		for i := 0; i < len(keys); i += step {
			key := string(keys[i])
			visit(place{db, key, wholeKey}, overwrites)
			visit(place{db, key, anyField}, overwrites)
		}
	}
	switch c.Name {
	case "SELECT", "HPEXPIREAT", "HPERSIST", "DEL", "UNLINK", "PUBLISH", "SPUBLISH":
		// An earlier deletion may as well follow these.
	case "HSET", "HSETNX", "HSETEX", "HMSET", "HINCRBY", "HINCRBYFLOAT":
		key := string(args[0])
		visit(place{db, key, anyField}, false)
		for i := len(args) - 2; i > 0; i -= 2 {
			visit(place{db, key, ":" + string(args[i])}, strings.Contains(c.Name, "SET"))
		}
	case "SET", "SETNX", "SETEX", "PSETEX", "GETSET", "RESTORE":
		use(db, args[:1], 1, true)
	case "MSET", "MSETNX":
		use(db, args, 2, true)
	case "MSETEX":
		use(db, counted(args, 2), 2, true)
	case "JSON.MSET", "TS.MADD":
		use(db, args, 3, false)
	case "MOVE":
		use(db, args[:1], 1, false)
		use(string(args[1]), args[:1], 1, false)
	case "RENAME", "RENAMENX", "COPY":
		use(db, args[:1], 1, false)
		if to := option(args[2:], "DB"); to != nil {
			db = string(to[0])
		}
		use(db, args[1:2], 1, true)
	case "SMOVE", "LMOVE", "RPOPLPUSH", "ZRANGESTORE", "GEOSEARCHSTORE", "XGROUP", "TS.CREATERULE", "TS.DELETERULE":
		use(db, args[:2], 1, false)
	case "ZDIFFSTORE", "ZINTERSTORE", "ZUNIONSTORE", "CMS.MERGE", "TDIGEST.MERGE":
		use(db, args[:1], 1, false)
		use(db, counted(args[1:], 1), 1, false)
	case "SORT", "GEORADIUS", "GEORADIUSBYMEMBER":
		use(db, args[:1], 1, false)
		use(db, option(args[1:], "STORE"), 1, false)
		use(db, option(args[1:], "STOREDIST"), 1, false)
	case "BITOP", "PFMERGE", "SDIFFSTORE", "SINTERSTORE", "SUNIONSTORE":
		use(db, args, 1, false)
	default:
		use(db, args[:min(1, len(args))], 1, false)
	}
}

// counted returns the list that follows its length in args. Each item has size arguments.
func counted(args [][]byte, size int) [][]byte {
	n, _ := strconv.Atoi(string(args[0]))
	return args[1 : 1+size*n]
}

// option returns the one argument that follows the last option with a name, or nil.
func option(args [][]byte, name string) [][]byte {
	for i := len(args) - 2; i >= 0; i-- {
		if strings.EqualFold(string(args[i]), name) {
			return args[i+1 : i+2]
		}
	}
	return nil
}
