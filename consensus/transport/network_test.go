package transport

import (
	"net"
	"testing"

	"github.com/doozer-store/doozer/internal/sys/memnet"
)

// network is the in-memory network of the tests, which use different addresses and
// run in synctest bubbles. Only TestThreeNodes, TestKill and BenchmarkAppends use
// TCP.
var network = memnet.Net{Else: new(Transport).dialTCP}

// relisten listens at an address that loopback.Listen returned before.
func relisten(t testing.TB, addr string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return l
}
