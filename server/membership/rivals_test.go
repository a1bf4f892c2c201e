package membership

import (
	"net"
	"testing"
)

// TestPortAfterClaim checks that the client port accepts connections after a claim
// that ends before its server has started.
func TestPortAfterClaim(t *testing.T) {
	m := newMember()
	lis := openPort(t, m)
	for i := range 50 {
		stop := m.serveWhoKeepingPort(lis, nil)
		stop()
		caller, err := net.Dial("tcp", lis.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer caller.Close()
		conn, err := lis.Accept()
		if err != nil {
			t.Fatalf("after claim %d: %v", i, err)
		}
		defer conn.Close()
	}
}
