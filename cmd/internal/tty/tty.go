// Package tty finds the controlling terminal, on which the meaning of SIGHUP depends.
package tty

import (
	"os"
	"syscall"
)

// IsOpen reports whether the program was started from a terminal that has not been closed.
func IsOpen() bool {
	f, err := os.OpenFile("/dev/tty", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		return false
	}
	_ = f.Close()
	return true
}
