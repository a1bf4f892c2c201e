package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/client"
)

// Exit statuses. Scripts rely on them.
const (
	StatusDone      = 0
	StatusCondition = 1  // a condition or a check of firedrill failed
	StatusError     = 2  // any other error
	StatusNoFile    = 3  // no such file
	StatusUsage     = 64 // bad command line or bad script of txn

	// Statuses of lock and elect, in addition to the status of the command that
	// they run. The verb run uses only 126 and 127.
	StatusUnreachable = 69 // the store can't be reached
	StatusNotAcquired = 75 // not acquired within --wait
	StatusLost        = 76 // lost while the command ran
	StatusCannotRun   = 126
	StatusNoCommand   = 127
)

// ExitPlain describes the statuses of verbs that have no special ones.
const ExitPlain = `  0   done
  2   any error
  64  usage`

// ExitError is an error with its own exit status. If err is nil, nothing is
// printed.
type ExitError struct {
	status int
	err    error
}

// Exit returns an error that makes the program exit with status. If err is nil,
// nothing is printed.
func Exit(status int, err error) error { return &ExitError{status, err} }

func (e *ExitError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e *ExitError) Unwrap() error { return e.err }

// UsageError is an error in the command line. Its status is 64, and a second line
// points to --help.
type UsageError struct{ err error }

func (e *UsageError) Error() string { return e.err.Error() }
func (e *UsageError) Unwrap() error { return e.err }

// Usagef returns a UsageError.
func Usagef(format string, args ...any) error {
	return &UsageError{fmt.Errorf(format, args...)}
}

// AsUsage wraps err in a UsageError, unless it already is one.
func AsUsage(err error) error {
	if _, ok := errors.AsType[*UsageError](err); ok {
		return err
	}
	return &UsageError{err}
}

// errNoVerb has no text, because an empty command line prints the help on stderr.
var errNoVerb = Usagef("")

// describe returns the exit status for err, and the line to print, which may be
// empty. Scripts rely on the order of the cases:
//
//   - A usage error takes precedence over the errors that it wraps.
//   - Status 1 (condition failed) and status 3 (no such file) promise that nothing
//     was changed. An error that includes an unknown outcome never has these
//     statuses, because the client never combines ErrUnknownOutcome with a
//     rejection.
//   - An interrupt is reported as such, unless it interrupted a write. Then the
//     unknown outcome of the write matters more.
func (e *Env) describe(err error) (text string, status int) {
	var usage *UsageError
	var mismatch *client.RevMismatchError
	var exit *ExitError
	text = ErrorText(err)
	switch {
	case errors.As(err, &exit) && errors.Is(err, client.ErrUnreachable):
		return text + e.remedy(err), exit.status
	case errors.As(err, &exit):
		return exit.Error(), exit.status
	case errors.As(err, &usage):
		return usage.Error(), StatusUsage
	case errors.Is(err, client.ErrBadTarget) && e.URI == withPorts(e.Getenv("DOOZER_URI")):
		return text + " (from DOOZER_URI)", StatusUsage
	case errors.Is(err, client.ErrBadTarget):
		return text, StatusUsage
	case errors.As(err, &mismatch):
		return e.mismatch(mismatch), StatusCondition
	case errors.Is(err, client.ErrRevMismatch):
		return text, StatusCondition
	case errors.Is(err, client.ErrNotExist):
		return text, StatusNoFile
	case errors.Is(err, client.ErrDenied):
		return e.deniedPath(err) + text + e.remedy(err), StatusError
	case errors.Is(err, context.Canceled) && !errors.Is(err, client.ErrUnknownOutcome):
		return "interrupted", StatusError
	}
	return text + e.remedy(err), StatusError
}

// ErrorText returns the text of err without the operation and path that the client
// adds. Lines on stderr already begin with them.
func ErrorText(err error) string {
	if op, ok := errors.AsType[*client.OpError](err); ok {
		return op.Err.Error()
	}
	return err.Error()
}

// deniedPath returns the path that was denied, unless the line already begins with
// it. A verb for a lock or a service uses several paths, and the user needs to know
// which one the access rule lacks.
func (e *Env) deniedPath(err error) string {
	op, ok := errors.AsType[*client.OpError](err)
	if !ok || op.Path == "" || op.Path == e.Subject {
		return ""
	}
	return op.Path + ": "
}

// mismatch names the condition that failed, because a transaction may have many.
func (e *Env) mismatch(m *client.RevMismatchError) string {
	what := "the condition failed"
	if m.Path != "" && m.Path != e.Subject {
		what = "the condition on " + m.Path + " failed"
	}
	if m.Rev == 0 {
		return what + ": there is no file"
	}
	return fmt.Sprintf("%s: the file is at rev %d", what, m.Rev)
}

// remedy returns advice to append to the text of err, or "". The client guarantees
// that a failed write changed nothing, unless the error is ErrUnknownOutcome.
// ErrNoQuorum is more specific than the timeout at which it was noticed, so it
// comes first.
func (e *Env) remedy(err error) string {
	switch {
	case errors.Is(err, client.ErrUnknownOutcome):
		return "; check the result before you retry"
	case errors.Is(err, client.ErrUnreachable) && errors.Is(err, client.ErrNoQuorum):
		return "" // a node has responded, so the address is right
	case errors.Is(err, client.ErrUnreachable):
		return "; check that doozerd is running and that -a or DOOZER_URI has its address"
	case errors.Is(err, client.ErrNoQuorum) && e.Writes:
		return "; nothing was changed; see 'doozer status'"
	case errors.Is(err, client.ErrNoQuorum) && e.verb != nil && e.verb.Flags().Changed("local"):
		return "; see 'doozer status'"
	case errors.Is(err, client.ErrNoQuorum):
		return "; see 'doozer status', or read from one node with --local (get, stat, ls, find, log, rev, dump, backup)"
	case errors.Is(err, client.ErrOverloaded):
		return "; nothing was done; try again later"
	case errors.Is(err, client.ErrIsDir):
		return "; 'doozer ls' lists it"
	case errors.Is(err, client.ErrBadPath), errors.Is(err, client.ErrBadGlob):
		return e.pathRemedy(err)
	case errors.Is(err, client.ErrNotDir) && e.Writes:
		return ": a parent directory in this path is a file"
	case errors.Is(err, client.ErrNotDir):
		return "; see 'doozer stat'"
	case errors.Is(err, client.ErrTooLate):
		return "; 'doozer log' shows the history that is kept"
	case errors.Is(err, context.DeadlineExceeded) && e.Writes:
		return fmt.Sprintf("; nothing was changed; --timeout is %s", e.Timeout.Limit)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("; --timeout is %s", e.Timeout.Limit)
	}
	return ""
}

// pathRemedy returns advice to append to an error about a malformed path or glob.
func (e *Env) pathRemedy(err error) string {
	op, ok := errors.AsType[*client.OpError](err)
	if !ok || op.Op == "txn" { // its text already names the path
		return ""
	}
	switch path := op.Path; {
	case path == "":
		return "; it is empty: check that the variable is set"
	case path[0] != '/':
		return "; write /" + path
	case len(path) > 1 && strings.HasSuffix(path, "/") && errors.Is(err, client.ErrBadGlob):
		return "; " + useGlob(path)
	case len(path) > 1 && strings.HasSuffix(path, "/"):
		return "; leave out the slash at its end"
	case strings.ContainsAny(path, "*?") && !e.Writes:
		return "; to match files, use 'doozer find'"
	}
	return ""
}
