// Package exception defines what an except line of an access rule hides.
//
// A right that misses its files is noticed at once, but an exception that misses them is
// not. So an exception hides all files that its author may have meant. Nodes apply this
// to all rules, and "doozer access add" spells it out for nodes of earlier releases.
package exception

import (
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// Readings returns glob, followed by the other valid globs that it may stand for: the
// elements of a list with commas, and the files of etcd keys. The caller must add the
// files below each of them.
func Readings(glob string) []string {
	others := etcdFiles(glob)
	if strings.Contains(glob, ",/") || strings.HasSuffix(glob, ",") {
		for part := range strings.SplitSeq(glob, ",") {
			part = strings.TrimSuffix(part, "/")
			others = append(others, part)
			others = append(others, etcdFiles(part)...)
		}
	}
	all := []string{glob}
	for _, other := range others {
		if _, err := store.CompileGlob(other); err == nil && !slices.Contains(all, other) {
			all = append(all, other)
		}
	}
	return all
}

// etcdFiles returns globs for the files of the etcd keys that glob names. Those files end
// in "=", and some bytes of their names are escaped.
func etcdFiles(glob string) []string {
	if !strings.HasPrefix(glob, etcdfile.KeyDir) && !strings.HasPrefix(glob, "/*") {
		return nil
	}
	stem := strings.TrimSuffix(glob, "=")
	// The key has the names of the glob, with its wildcards left as they are.
	dir := strings.TrimSuffix(etcdfile.KeyDir, "/")
	escaped := strings.TrimPrefix(etcdfile.Stem([]byte(stem)), dir)
	escaped = strings.NewReplacer("%2A", "*", "%3F", "?", "/%25/", "/%/").Replace(escaped)
	switch {
	case strings.HasSuffix(glob, "*"):
		return []string{escaped}
	case strings.HasSuffix(glob, "="):
		return []string{escaped + "="}
	}
	return []string{stem + "=", escaped, escaped + "="}
}
