// Package etcdfile defines how the keys of the etcd port are stored as files. The port
// is in server/etcd. Restores and the commands that copy files need the format
// too.
//
//	/etcd/service/db/leader=     the key /service/db/leader; the value is unchanged
//	/etcd/%/foo=                 the key foo, which has no leading slash
//	/etcd-state/lease/ID         a lease: its TTL in seconds and its owner
//	/etcd-state/leased/ID/HASH   a key of that lease
//	/etcd-state/compacted        the revision of the last compaction
//
// # Paths
//
// The file of a key ends in "=" and no directory does, so /a and /a/b can both exist.
// These bytes become %XX: those that names can't have, "%", "=", all outside ASCII, a dot
// that begins a name, and a slash that would leave a name empty. After 240 bytes, "%/"
// ends a name and begins the next one. The encoding keeps prefixes, but not the order.
//
// # Messages
//
// The lease of a key is in the message of its last change: "etcd l5f by patroni". A file with
// any other message, or none, has no lease. A transaction has one message for all files. If
// its keys differ, each entry begins with a prefix of its key's hash: "etcd #4e l5f by ann".
//
// In data from below level 3, every key has an entry, which also has its version and creation
// revision: "etcd v3 c17 l5f by patroni". Version 1 has no c, because the rev of a write is unknown
// before its commit. A file without an entry counts as a new key there.
package etcdfile

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
)

// Paths of the port's directories and files.
const (
	KeyDir    = "/etcd/"
	StateDir  = "/etcd-state/"
	LeaseDir  = StateDir + "lease/"
	LeasedDir = StateDir + "leased/"
	Compacted = StateDir + "compacted"
)

const (
	// fold ends a name that has foldAt bytes. It also stands for a missing leading slash.
	fold   = "%/"
	foldAt = 240
)

const hexDigits = "0123456789ABCDEF"

// plain has the bytes that stand for themselves in a name, after its first byte.
var plain = func() (set [256]bool) {
	for c := byte(' '); c <= '~'; c++ {
		set[c] = strings.IndexByte(`/%=*?[]{}\`, c) < 0
	}
	return set
}()

// escaped reports whether c becomes %XX if n bytes of its name precede it.
func escaped(c byte, n int) bool {
	if c == '/' || c == '.' {
		return n == 0
	}
	return !plain[c]
}

// Stem returns the beginning of the paths of all keys with the given prefix.
func Stem(prefix []byte) string {
	b := append(make([]byte, 0, len(KeyDir)+len(prefix)+8), KeyDir...)
	if len(prefix) > 0 && prefix[0] == '/' {
		prefix = prefix[1:]
	} else if len(prefix) > 0 {
		b = append(b, fold...)
	}
	name := len(b) // where the current name begins
	for _, c := range prefix {
		if len(b)-name >= foldAt {
			b = append(b, fold...)
			name = len(b)
		}
		switch {
		case escaped(c, len(b)-name):
			b = append(b, '%', hexDigits[c>>4], hexDigits[c&15])
		case c == '/':
			b = append(b, c)
			name = len(b)
		default:
			b = append(b, c)
		}
	}
	return string(b)
}

// Path returns the path of a key.
func Path(key []byte) string { return Stem(key) + "=" }

// Key returns the key whose path is given, or nil if there is none.
func Key(path string) []byte {
	key, _ := AppendKey(nil, path)
	return key
}

// PlainKey returns the key whose path is given, if that key is a part of the path, as most are.
// Otherwise it returns "", and only AppendKey knows whether there is a key.
func PlainKey(path string) string {
	if !strings.HasPrefix(path, KeyDir) || path[len(path)-1] != '=' || len(path) > foldAt {
		return ""
	}
	key := path[len(KeyDir)-1 : len(path)-1]
	for i := range len(key) {
		if plain[key[i]] {
			continue
		}
		if key[i] != '/' || i+1 < len(key) && escaped(key[i+1], 0) {
			return ""
		}
	}
	return key
}

// AppendKey appends the key whose path is given to b. If no key has exactly this path, it
// returns nil and false.
func AppendKey(b []byte, path string) ([]byte, bool) {
	s, inside := strings.CutPrefix(path, KeyDir)
	s, marked := strings.CutSuffix(s, "=")
	if !inside || !marked {
		return nil, false
	}
	b = slices.Grow(b, len(s)+1)
	s, relative := strings.CutPrefix(s, fold)
	if !relative {
		b = append(b, '/')
	} else if s == "" || strings.HasPrefix(s, "%2F") {
		return nil, false
	}
	name := 0 // where the current name begins
	for i := 0; i < len(s); i++ {
		if i-name >= foldAt {
			if !strings.HasPrefix(s[i:len(s)-1], fold) {
				return nil, false
			}
			i += len(fold)
			name = i
		}
		c := s[i]
		switch {
		case plain[c] && i > name:
		case c == '%' && i+2 < len(s):
			high := strings.IndexByte(hexDigits, s[i+1])
			low := strings.IndexByte(hexDigits, s[i+2])
			c = byte(high<<4 | low)
			if high < 0 || low < 0 || !escaped(c, i-name) {
				return nil, false
			}
			i += 2
		case escaped(c, i-name):
			return nil, false
		case c == '/':
			name = i + 1
		}
		b = append(b, c)
	}
	return b, true
}

// LeaseName returns the id of a lease as it appears in paths and messages.
func LeaseName(id int64) string { return strconv.FormatUint(uint64(id), 16) }

// LeaseID returns the id in the last name of a path, or 0 if it has none.
func LeaseID(path string) int64 {
	name := path[strings.LastIndexByte(path, '/')+1:]
	if id, _ := strconv.ParseUint(name, 16, 64); LeaseName(int64(id)) == name {
		return int64(id)
	}
	return 0
}

// Lease returns the path of a lease.
func Lease(id int64) string { return LeaseDir + LeaseName(id) }

// Leased returns the directory that lists the keys of a lease.
func Leased(id int64) string { return LeasedDir + LeaseName(id) }

// LeasedKey returns the path of a key in the list of a lease.
func LeasedKey(id int64, key []byte) string { return Leased(id) + "/" + digest(key) }

func digest(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:16])
}

// Meta is what etcd knows about a key, apart from its value and its last change.
type Meta struct {
	Key              []byte
	Version, Created int64
	Lease            int64 // 0 means none
}

// LeaseMessage returns the message of a transaction in which who puts the given keys, which
// must differ. It has only their leases, and is empty if they have none.
func LeaseMessage(who string, puts ...Meta) string {
	if !slices.ContainsFunc(puts, func(m Meta) bool { return m.Lease != 0 }) {
		return ""
	}
	first := puts[0].Lease
	if !slices.ContainsFunc(puts, func(m Meta) bool { return m.Lease != first }) {
		return "etcd l" + LeaseName(first) + " by " + who
	}
	words := []string{"etcd"}
	for i, tag := range tags(puts) {
		if id := puts[i].Lease; id != 0 {
			words = append(words, "#"+tag, "l"+LeaseName(id))
		}
	}
	return strings.Join(words, " ") + " by " + who
}

// Message is like LeaseMessage below level 3, where the message has the versions too.
func Message(who string, puts ...Meta) string {
	b := []byte("etcd")
	tags := tags(puts)
	for i, m := range puts {
		if tags != nil {
			b = append(append(b, " #"...), tags[i]...)
		}
		b = strconv.AppendInt(append(b, " v"...), m.Version, 10)
		if m.Version > 1 {
			b = strconv.AppendInt(append(b, " c"...), m.Created, 10)
		}
		if m.Lease != 0 {
			b = append(append(b, " l"...), LeaseName(m.Lease)...)
		}
	}
	return string(b) + " by " + who
}

// tags returns the shortest prefixes that tell the hashes of the keys apart. A single
// key needs none.
func tags(puts []Meta) (tags []string) {
	if len(puts) < 2 {
		return nil
	}
	for _, m := range puts {
		tags = append(tags, digest(m.Key))
	}
	width := 0
	for used := map[string]bool{}; len(used) < len(tags); {
		width++
		clear(used)
		for _, tag := range tags {
			used[tag[:width]] = true
		}
	}
	for i := range tags {
		tags[i] = tags[i][:width]
	}
	return tags
}

// MetaOf returns the Meta of a key, given the message and rev of its file.
func MetaOf(key []byte, message string, rev int64) Meta {
	fresh := Meta{Key: key, Version: 1, Created: rev}
	entries, ours := strings.CutPrefix(message, "etcd ")
	entries, _, signed := strings.Cut(entries, " by ")
	if !ours || !signed {
		return fresh
	}
	m := fresh
	hash := ""
	if strings.HasPrefix(entries, "#") {
		hash = digest(key)
	}
	for word := range strings.FieldsSeq(entries) {
		rest := word[1:]
		switch {
		case word[0] == '#':
			ours = strings.HasPrefix(hash, rest)
		case !ours:
		case word[0] == 'v':
			m.Version, _ = strconv.ParseInt(rest, 10, 64)
		case word[0] == 'c':
			m.Created, _ = strconv.ParseInt(rest, 10, 64)
		case word[0] == 'l':
			m.Lease = LeaseID(rest)
		default:
			return fresh
		}
	}
	if m.Version < 1 || m.Created < 1 || m.Created > rev {
		return fresh
	}
	return m
}
