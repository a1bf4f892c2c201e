// Package exception defines what an except line of an access rule hides, and what
// "doozer apply --exclude" protects.
//
// A right that misses its files is noticed at once, but an exception that misses them is
// not. So an exception hides all files that its author may have meant.
package exception

import (
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// Readings returns glob, followed by the other valid globs that it may stand for: the
// elements of a list with commas, those of AsInGit, and the files of etcd keys. The caller
// must add the files below each of them.
func Readings(glob string) []string {
	parts := []string{glob}
	if strings.Contains(glob, ",/") || strings.HasSuffix(glob, ",") {
		for part := range strings.SplitSeq(glob, ",") {
			parts = append(parts, strings.TrimSuffix(part, "/"))
		}
	}
	var others []string
	for _, part := range parts {
		for _, form := range AsInGit(part) {
			others = append(others, form)
			others = append(others, etcdFiles(form)...)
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

// maxDeep limits the **/ in a glob that AsInGit expands, since each doubles the result.
// Beyond it, each becomes **, which matches more than git would.
const maxDeep = 3

// AsInGit returns glob, followed by globs for what only git would match with it. There, /**/
// also matches a single slash.
func AsInGit(glob string) []string {
	if strings.Count(glob, "**/") > maxDeep {
		return []string{glob, strings.ReplaceAll(glob, "**/", "**")}
	}
	head, tail, found := strings.Cut(glob, "/**/")
	if !found {
		return []string{glob}
	}
	var forms []string
	for _, rest := range AsInGit("/" + tail) {
		forms = append(forms, head+"/**"+rest, head+rest)
	}
	return forms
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
