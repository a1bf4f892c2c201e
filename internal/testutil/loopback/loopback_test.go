package loopback

import "testing"

func TestAddrIsNotUsedAgain(t *testing.T) {
	seen := make(map[string]bool)
	for range 1000 {
		addr := Addr(t)
		lis := Listen(t)
		lis.Close()
		if seen[addr] || seen[lis.Addr().String()] {
			t.Fatalf("%s or %s was returned by Addr before", addr, lis.Addr())
		}
		seen[addr] = true
	}
}
