package livestate

import (
	"regexp"
	"sync"
)

// requiredFiles describes ordinary files that a running recipe can't do without. Undo may change
// their values, but does not delete them while the recipe is in use.
type requiredFiles struct {
	Path *regexp.Regexp
	// By is the path of the live state that shows that the recipe is in use. $1 stands for
	// the first group of Path.
	By string
}

var needs = sync.OnceValue(func() []requiredFiles {
	const register = "/redis/$1/master"
	return []requiredFiles{
		{regexp.MustCompile(`^/redis/([^/]+)/conf$`), register},
		{regexp.MustCompile(`^/redis-secret/([^/]+)$`), register},
	}
})

// NeededBy returns the path of the file that protects path from deletion if it is live state,
// or "".
func NeededBy(path string) string {
	for _, n := range needs() {
		if n.Path.MatchString(path) {
			return n.Path.ReplaceAllString(path, n.By)
		}
	}
	return ""
}
