package names

import (
	"net"
	"slices"
	"testing"
)

// The target "." means that there is no service, not that it is on this machine.
func TestSRVWithoutService(t *testing.T) {
	none := &net.SRV{Target: ".", Port: 8046}
	if addrs, err := srvAddrs("name", []*net.SRV{none}, nil); addrs != nil || err == nil {
		t.Errorf("alone: %q, %v", addrs, err)
	}
	if addrs, err := srvAddrs("name", []*net.SRV{none, {Target: "a.corp.", Port: 1}}, nil); !slices.Equal(addrs, []string{"a.corp:1"}) || err != nil {
		t.Errorf("beside a node: %q, %v", addrs, err)
	}
}
