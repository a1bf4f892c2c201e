package boot

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// TestPortAfterClaim checks that the client port accepts connections after a claim
// that ends before its server has started.
func TestPortAfterClaim(t *testing.T) {
	t.Parallel()
	c := overTCP(t)
	c.start("a", "b", "c")
	c.ready()
	dir := filepath.Join(t.TempDir(), "new")
	file := filepath.Join(t.TempDir(), "backup")
	c.saveBackup(c.nodes["b"], file)
	if _, err := RestoreBackup(Restore{From: file, DataDir: dir, Name: "a"}); err != nil {
		t.Fatal(err)
	}
	c.stop("a", "b", "c")
	n := c.alone(dir)
	lis, err := n.openPort(clientPort, loopback.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	for i := range 50 {
		stop := n.rivals.answer(lis)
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
