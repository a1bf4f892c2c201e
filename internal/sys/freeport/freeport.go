// Package freeport checks whether a program could listen at an address.
package freeport

import (
	"net/netip"
	"syscall"
)

// Check returns the error of binding a TCP socket to addr, which is an IPv4 address.
func Check(addr netip.AddrPort) error {
	// No process may start meanwhile: it would inherit the socket and keep the port in use
	// until it runs its program. Package net can't be used under this lock. On macOS it
	// takes the lock again, which deadlocks if a process is waiting to start.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(fd)
	// Like net.Listen, ignore the connections of an earlier listener.
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return syscall.Bind(fd, &syscall.SockaddrInet4{Addr: addr.Addr().As4(), Port: int(addr.Port())})
}
