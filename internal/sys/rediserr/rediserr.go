// Package rediserr explains why a request to a Redis has failed.
package rediserr

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
)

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
