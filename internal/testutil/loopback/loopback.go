// Package loopback provides unused addresses for tests. If the system allows it,
// each process uses its own loopback address, so that neither other processes nor
// outgoing connections can take its ports. Use Listen to listen in the test itself,
// Addr for an address where the test or a program will listen later, and Await to
// wait for that program.
package loopback

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"
)

// reserved holds the ports that Addr has returned. Their users may stop listening for
// a while, so the system could give such a port to another test.
var reserved = struct {
	sync.Mutex
	ports map[int]bool
}{ports: make(map[int]bool)}

// Listen listens on a free port of the process's own address.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	reserved.Lock()
	defer reserved.Unlock()
	return listen(t)
}

// Addr returns an address without a listener. Neither Addr nor Listen uses it again.
func Addr(t testing.TB) string {
	t.Helper()
	reserved.Lock()
	defer reserved.Unlock()
	// No process may start meanwhile: it would inherit the listener and keep the port
	// in use until it runs its program.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	lis := listen(t)
	lis.Close()
	reserved.ports[lis.Addr().(*net.TCPAddr).Port] = true
	return lis.Addr().String()
}

// listen listens on a port that is not reserved. Like Linux, it chooses an odd port
// from 32769 to 60999. The caller has locked reserved.
func listen(t testing.TB) net.Listener {
	t.Helper()
	pid := os.Getpid()
	host := fmt.Sprintf("127.%d.%d.%d", 1+pid>>16&0x7f, pid>>8&0xff, pid&0xff)
	var err error
	for range 1000 {
		port := 32769 + 2*rand.N(14116)
		if reserved.ports[port] {
			continue
		}
		var lis net.Listener
		if lis, err = net.Listen("tcp", fmt.Sprint(host, ":", port)); err == nil {
			return lis
		}
		if errors.Is(err, syscall.EADDRNOTAVAIL) {
			host = "127.0.0.1"
		}
	}
	t.Fatalf("no port is free: %v", err)
	return nil
}

// startTimeout bounds the start of a program. Only a program that never listens
// exceeds it.
const startTimeout = 2 * time.Minute

// Await waits until a program listens at addr.
func Await(t testing.TB, addr string) {
	t.Helper()
	for deadline := time.Now().Add(startTimeout); ; time.Sleep(5 * time.Millisecond) {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			c.Close()
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}
