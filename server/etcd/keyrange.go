package etcd

import (
	"bytes"
	"slices"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
)

// keyRange is a range of keys as etcd writes it. Without an end it is a single key, and
// the end "\x00" means no limit.
type keyRange struct{ key, end []byte }

func (r keyRange) single() bool    { return len(r.end) == 0 }
func (r keyRange) unlimited() bool { return len(r.end) == 1 && r.end[0] == 0 }

func (r keyRange) has(key []byte) bool {
	if r.single() {
		return bytes.Equal(key, r.key)
	}
	return bytes.Compare(key, r.key) >= 0 && (r.unlimited() || bytes.Compare(key, r.end) < 0)
}

// hasPlain reports whether path belongs to a key of r that needs no decoding, because it appears in
// the path as it is; see etcdfile.PlainKey. r must not be single.
func (r keyRange) hasPlain(path string) bool {
	key := etcdfile.PlainKey(path)
	return key != "" && key >= string(r.key) && (r.unlimited() || key < string(r.end))
}

// hasAny reports whether r may have a key with the prefix. r must not be single.
func (r keyRange) hasAny(prefix []byte) bool {
	return r.has(prefix) || bytes.HasPrefix(r.key, prefix)
}

// hasAll reports whether r has all keys with the prefix. r must not be single.
func (r keyRange) hasAll(prefix []byte) bool {
	return r.has(prefix) && (r.unlimited() || !bytes.HasPrefix(r.end, prefix))
}

// prefix returns a prefix of all keys of r that fits into a glob.
func (r keyRange) prefix() []byte {
	if r.unlimited() {
		return nil
	}
	n := len(r.key)
	if !r.single() {
		n = commonLength(r.key, r.end)
		if n < len(r.key) && n == len(r.end)-1 && r.end[n]-1 == r.key[n] {
			n++ // "a/x" up to "a0" is within "a/"
		}
	}
	return r.key[:min(n, maxGlobKey)]
}

// commonLength returns the length of the longest common prefix.
func commonLength(a, b []byte) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// glob returns a glob for all keys of r. It may match other keys too.
func (r keyRange) glob() string {
	if r.single() && len(r.key) <= maxGlobKey {
		return etcdfile.Path(r.key)
	}
	return etcdfile.Stem(r.prefix()) + "**"
}

// stems returns up to limit beginnings of paths, so that each key of r has one of them. With a
// higher limit, fewer other keys do. For the range from /a to /c, one stem is /etcd/, and two
// are /etcd/a and /etcd/b. r must not be single.
func (r keyRange) stems(limit int) []string {
	var stems []string
	edges := [][]byte{r.prefix()} // prefixes that r may have only a part of
	for len(edges) > 0 {
		prefix := edges[len(edges)-1]
		edges = edges[:len(edges)-1]
		room := limit - len(stems) - len(edges)
		if room > 1 && len(prefix) < maxGlobKey && !r.hasAll(prefix) {
			inside, across := r.split(prefix)
			if len(inside)+len(across) <= room {
				stems = append(stems, inside...)
				edges = append(edges, across...)
				continue
			}
		}
		stems = append(stems, etcdfile.Stem(prefix))
	}
	return stems
}

// split divides the keys with a prefix by their next byte. It returns stems for the parts that
// are inside r, and the prefixes of the parts in which r begins or ends.
func (r keyRange) split(prefix []byte) (inside []string, across [][]byte) {
	if r.has(prefix) {
		inside = append(inside, etcdfile.Path(prefix))
	}
	part := append(slices.Clone(prefix), 0)
	for c := range 256 {
		part[len(prefix)] = byte(c)
		switch {
		case r.hasAll(part):
			stem := etcdfile.Stem(part)
			if c < ' ' || c > '~' {
				stem = stem[:len(stem)-1] // one stem for 16 escaped bytes
			}
			inside = append(inside, stem)
		case r.hasAny(part):
			across = append(across, slices.Clone(part))
		}
	}
	return slices.Compact(inside), across
}

// stemOutside takes a key outside r. It returns a short stem, or beginning, of that key's path with
// which the path of no key of r begins. It returns "" if no such stem exists. r must not be single.
func (r keyRange) stemOutside(key []byte) string {
	bound := r.end
	if bytes.Compare(key, r.key) < 0 {
		bound = r.key
	}
	n := min(commonLength(key, bound)+1, len(bound))
	if key[0] == '/' {
		n = max(n, 2) // all keys have the stem of "/"
	}
	if n > len(key) {
		return ""
	}
	return etcdfile.Stem(key[:n])
}
