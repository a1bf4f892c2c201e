package store

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"
)

// A version from before level 3 has no creation rev and no number, so the store derives them.
// Level 3 does so at each use, and the raise to level 4 for the last time.
//
// Keys of the etcd port had both numbers in their messages. The results enter the replicated
// state, so this file has its own copy of the port's format. It is frozen, whatever becomes of
// package etcdfile.

// counts returns the creation rev and the version of e at level 3. A version from before
// that level counts as the first. The exception is a key of the etcd port, whose message
// has both numbers.
func (e *Event) counts() (created, version int64) {
	if e.version > 0 || e.Del() {
		return e.created, e.version
	}
	if key, ok := etcdKey(e.path); ok {
		return etcdCounts(key, e.Message(), e.Rev)
	}
	return e.Rev, 1
}

// shown returns e, which may be nil, as readers get it. At level 3, an older version gets
// its counts in a copy, because its record and its hash must stay the same.
func (s *Store) shown(e *Event) *Event {
	if e == nil || e.version > 0 || e.Del() || s.level < 3 {
		return e
	}
	counted := *e
	counted.created, counted.version = e.counts()
	return &counted
}

// etcdKey returns the etcd key that was stored at path. It returns false if no key has exactly
// this path.
func etcdKey(path string) ([]byte, bool) {
	const fold, foldAt = "%/", 240
	s, inside := strings.CutPrefix(path, "/etcd/")
	s, marked := strings.CutSuffix(s, "=")
	if !inside || !marked {
		return nil, false
	}
	var key []byte
	s, relative := strings.CutPrefix(s, fold)
	if !relative {
		key = append(key, '/')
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
		case c == '%' && i+2 < len(s):
			high := strings.IndexByte("0123456789ABCDEF", s[i+1])
			low := strings.IndexByte("0123456789ABCDEF", s[i+2])
			c = byte(high<<4 | low)
			if high < 0 || low < 0 || !etcdEscapes(c, i-name) {
				return nil, false
			}
			i += 2
		case etcdEscapes(c, i-name):
			return nil, false
		case c == '/':
			name = i + 1
		}
		key = append(key, c)
	}
	return key, true
}

// etcdEscapes reports whether c was written as %XX if n bytes of its name precede it.
func etcdEscapes(c byte, n int) bool {
	if c == '/' || c == '.' {
		return n == 0
	}
	return c < ' ' || c > '~' || strings.IndexByte(`%=*?[]{}\`, c) >= 0
}

// etcdCounts returns the creation rev and the version of an etcd key, given the message and
// the rev of its file. An example of a message is "etcd v3 c17 l5f by patroni". If a transaction
// had several keys, each entry begins with # and a prefix of its key's hash.
func etcdCounts(key []byte, message string, rev int64) (created, version int64) {
	entries, ours := strings.CutPrefix(message, "etcd ")
	entries, _, signed := strings.Cut(entries, " by ")
	if !ours || !signed {
		return rev, 1
	}
	hash := ""
	if strings.HasPrefix(entries, "#") {
		sum := sha256.Sum256(key)
		hash = hex.EncodeToString(sum[:16])
	}
	created, version = rev, 1
	for word := range strings.FieldsSeq(entries) {
		rest := word[1:]
		switch {
		case word[0] == '#':
			ours = strings.HasPrefix(hash, rest)
		case !ours || word[0] == 'l':
		case word[0] == 'v':
			version, _ = strconv.ParseInt(rest, 10, 64)
		case word[0] == 'c':
			created, _ = strconv.ParseInt(rest, 10, 64)
		default:
			return rev, 1
		}
	}
	if version < 1 || created < 1 || created > rev {
		return rev, 1
	}
	return created, version
}
