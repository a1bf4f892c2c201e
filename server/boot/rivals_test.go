package boot

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/doozer-store/doozer/test/loopback"
)

// TestPortAfterClaim checks that the client port accepts connections after a claim
// that ends before its server has started.
func TestPortAfterClaim(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	c.start("a", "b", "c")
	c.ready()
	dir := filepath.Join(t.TempDir(), "new")
	file := filepath.Join(t.TempDir(), "backup")
	saveBackup(t, c.nodes["b"], file)
	if _, err := RestoreBackup(Restore{From: file, DataDir: dir, Name: "a"}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b", "c"} {
		c.stop(name)
	}
	n := c.alone(t, dir)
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
