package stream

import (
	"hash/maphash"
	"math"
	"slices"
	"strconv"
	"strings"
)

// lastTouches has the number of the last command that touches each place: a database, a key or a
// field. It holds only the hashes of the places, to save memory.
type lastTouches map[uint64]int

// forever replaces the number of a command that overwrites a place.
const forever = math.MaxInt

var overwriting = []string{"SET", "SETNX", "SETEX", "PSETEX", "GETSET", "RESTORE", "MSET", "MSETNX", "MSETEX", "HSET", "HSETNX", "HSETEX", "HMSET"}

// The part of a place is one of these, or ":" and a field.
const wholeDB, wholeKey, anyField = "db", "key", "*"

var seed = maphash.MakeSeed()

func (lt lastTouches) add(db, key, part string, n int) {
	h := maphash.Comparable(seed, [3]string{db, key, part})
	lt[h] = max(lt[h], n)
}

func (lt lastTouches) last(db, key, part string) int {
	return lt[maphash.Comparable(seed, [3]string{db, key, part})]
}

// record adds the places that c, the nth command, touches. For an unknown command, that is its
// first argument. COMMAND GETKEYS would need another right, and omits fields.
func (lt lastTouches) record(db string, c Command, n int) {
	args := c.Args
	until := n
	if slices.Contains(overwriting, c.Name) {
		until = forever
	}
	// keys adds the first of each step arguments.
	keys := func(db string, args [][]byte, step int) {
		for i := 0; i < len(args); i += step {
			lt.add(db, string(args[i]), wholeKey, until)
		}
	}
	switch c.Name {
	case "SELECT", "PEXPIREAT", "PERSIST", "HPEXPIREAT", "HPERSIST", "DEL", "UNLINK", "HDEL", "PUBLISH", "SPUBLISH":
		// A deletion may as well follow these.
	case "SWAPDB":
		lt.add(string(args[0]), "", wholeDB, n)
		lt.add(string(args[1]), "", wholeDB, n)
	case "HSET", "HSETNX", "HSETEX", "HMSET", "HINCRBY", "HINCRBYFLOAT":
		lt.add(db, string(args[0]), anyField, n)
		for i := len(args) - 2; i > 0; i -= 2 {
			lt.add(db, string(args[0]), ":"+string(args[i]), until)
		}
	case "MSET", "MSETNX":
		keys(db, args, 2)
	case "MSETEX":
		keys(db, counted(args, 2), 2)
	case "JSON.MSET", "TS.MADD":
		keys(db, args, 3)
	case "MOVE":
		keys(db, args[:1], 1)
		keys(string(args[1]), args[:1], 1)
	case "COPY":
		keys(db, args[:1], 1)
		if to := option(args[2:], "DB"); to != nil {
			db = string(to[0])
		}
		keys(db, args[1:2], 1)
	case "RENAME", "RENAMENX", "SMOVE", "LMOVE", "RPOPLPUSH", "ZRANGESTORE", "GEOSEARCHSTORE", "XGROUP", "TS.CREATERULE", "TS.DELETERULE":
		keys(db, args[:2], 1)
	case "ZDIFFSTORE", "ZINTERSTORE", "ZUNIONSTORE", "CMS.MERGE", "TDIGEST.MERGE":
		keys(db, args[:1], 1)
		keys(db, counted(args[1:], 1), 1)
	case "SORT", "GEORADIUS", "GEORADIUSBYMEMBER":
		keys(db, args[:1], 1)
		keys(db, option(args[1:], "STORE"), 1)
		keys(db, option(args[1:], "STOREDIST"), 1)
	case "BITOP", "PFMERGE", "SDIFFSTORE", "SINTERSTORE", "SUNIONSTORE":
		keys(db, args, 1)
	default:
		keys(db, args[:min(1, len(args))], 1)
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
