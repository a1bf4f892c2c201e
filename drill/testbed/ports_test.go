package testbed

import (
	"net"
	"os"
	"os/exec"
	"testing"
)

// TestFreeAddrWhileProcessesStart checks that the returned ports are free, although
// a process that starts inherits the listeners that are open at that moment.
func TestFreeAddrWhileProcessesStart(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	ended := make(chan error, 4)
	for range cap(ended) {
		go func() {
			for {
				select {
				case <-stop:
					ended <- nil
					return
				default:
				}
				if err := exec.Command(program, "-test.run=^$").Run(); err != nil {
					ended <- err
					return
				}
			}
		}()
	}
	for range 10 {
		ports, err := NewPorts()
		if err != nil {
			t.Fatal(err)
		}
		defer ports.Close()
		for range portBlock / 2 {
			addr, err := ports.FreeAddr()
			if err != nil {
				t.Fatal(err)
			}
			ln, err := net.Listen("tcp", addr)
			if err != nil {
				t.Errorf("FreeAddr returned a port in use: %v", err)
				continue
			}
			defer ln.Close()
		}
	}
	close(stop)
	for range cap(ended) {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}
