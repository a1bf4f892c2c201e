package recipe

import "github.com/doozer-store/doozer/internal/sys/lazyregexp"

// address matches the author of a caller without a key, which changes with each connection.
var address = lazyregexp.New(`:\d+$`)

// SameIdentity reports whether two authors are one identity, or both have none.
func SameIdentity(a, b string) bool {
	return a == b || address().MatchString(a) && address().MatchString(b)
}
