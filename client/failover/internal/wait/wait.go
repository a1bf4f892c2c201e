// Package wait lets the goroutines of Redis failover wait for time, for each other or
// for a Redis.
package wait

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"time"

	"github.com/doozer-store/doozer/internal/sleep"
)

// Sleep waits for d, or until ctx is done.
func Sleep(ctx context.Context, d time.Duration) { _ = sleep.For(ctx, d) }

// Signal wakes the goroutine that receives from it. Several calls of Set before the
// goroutine receives count as one.
type Signal chan struct{}

// NewSignal returns a signal that is not set.
func NewSignal() Signal { return make(Signal, 1) }

// Set sets the signal and returns at once.
func (s Signal) Set() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// TimedOut reports whether err means that there was no response in time.
func TimedOut(err error) bool {
	var ne net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &ne) && ne.Timeout()
}

// Reason explains why a Redis did not respond as expected. The text has no parts
// that vary, and a remedy if there is one.
func Reason(err error) string {
	var op *net.OpError
	switch text := err.Error(); {
	case TimedOut(err):
		return "it does not answer"
	case strings.Contains(text, "NOAUTH"), strings.Contains(text, "WRONGPASS"):
		return text + "; give the agent its password with --auth-file"
	case errors.As(err, &op) && op.Op != "dial":
		return op.Err.Error()
	default:
		return text
	}
}
