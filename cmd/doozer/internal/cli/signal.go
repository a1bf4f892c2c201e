package cli

import (
	"context"
	"errors"
	"os"
)

// SignalError is the cause with which a signal cancels the context of Env.Run.
type SignalError struct{ Signal os.Signal }

func (e SignalError) Error() string { return e.Signal.String() + " signal received" }

// Unwrap returns context.Canceled.
func (e SignalError) Unwrap() error { return context.Canceled }

// IsInterrupted reports whether SIGINT has canceled the context of Run. Any goroutine may call it.
func (e *Env) IsInterrupted() bool {
	return errors.Is(context.Cause(e.invocation), SignalError{os.Interrupt})
}
