package rediserr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
)

// TestReason checks that reasons have no addresses, which vary, and have a remedy.
func TestReason(t *testing.T) {
	for want, err := range map[string]error{
		"it does not answer":       fmt.Errorf("ping: %w", context.DeadlineExceeded),
		"connection reset by peer": &net.OpError{Op: "read", Err: syscall.ECONNRESET},
		"NOAUTH Authentication required.; give the agent its password with --auth-file": errors.New("NOAUTH Authentication required."),
		"READONLY": errors.New("READONLY"),
	} {
		if got := Reason(err); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
