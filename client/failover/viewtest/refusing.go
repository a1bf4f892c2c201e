package viewtest

import (
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// Refusing returns an address that refuses connections until the test ends.
func Refusing(t testing.TB) (addr string) {
	t.Helper()
	return loopback.Addr(t)
}
