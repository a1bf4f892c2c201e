package ports

import (
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
)

func TestKeepFree(t *testing.T) {
	for _, c := range []struct{ limit, want uint64 }{{40, 10}, {64, 16}, {128, 32}, {1024, 32}, {1 << 62, 32}} {
		if got := reservedFiles(c.limit); got != c.want {
			t.Errorf("of %d descriptors %d stay free, want %d", c.limit, got, c.want)
		}
	}
}

// TestListenError checks that each error names the flag and a remedy.
func TestListenError(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{syscall.EADDRINUSE, "stop that process or use another address"},
		{syscall.EADDRNOTAVAIL, "this machine does not have the address"},
		{syscall.EACCES, "use a port above 1023"},
		{&net.DNSError{Err: "no such host", Name: "h1"}, "fix the name resolution"},
		{syscall.EAFNOSUPPORT, "not supported"},
	} {
		got := listenError("--listen", "h1:8046", fmt.Errorf("listen: %w", c.err)).Error()
		if !strings.HasPrefix(got, "--listen: ") || !strings.Contains(got, c.want) {
			t.Errorf("%v is reported as %q, want --listen and %q", c.err, got, c.want)
		}
	}
}
