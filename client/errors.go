package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/client/internal/route"
	"github.com/doozer-store/doozer/internal/format/errcode"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Errors that mean that the cluster rejected the request. Nothing was done, unless
// the error is also ErrUnknownOutcome.
var (
	// ErrRevMismatch: a condition failed. The error is a *RevMismatchError.
	ErrRevMismatch = errcode.Sentinel(doozerpb.Code_REV_MISMATCH)
	// ErrNotExist: the file or directory does not exist.
	ErrNotExist = errcode.Sentinel(doozerpb.Code_NOENT)
	// ErrIsDir: the path is a directory.
	ErrIsDir = errcode.Sentinel(doozerpb.Code_ISDIR)
	// ErrNotDir: the path, or a parent of it, is a file.
	ErrNotDir = errcode.Sentinel(doozerpb.Code_NOTDIR)
	// ErrBadPath: the path is malformed.
	ErrBadPath = errcode.Sentinel(doozerpb.Code_BAD_PATH)
	// ErrBadGlob: the glob is malformed or can't match any path.
	ErrBadGlob = errcode.Sentinel(doozerpb.Code_BAD_GLOB)
	// ErrBadRequest: the request is incomplete or contradictory.
	ErrBadRequest = errcode.Sentinel(doozerpb.Code_BAD_REQUEST)
	// ErrTooLate: the rev is older than the history. The error is a *TooLateError.
	ErrTooLate = errcode.Sentinel(doozerpb.Code_TOO_LATE)
	// ErrTooLarge: a value, list or message exceeds its limit.
	ErrTooLarge = errcode.Sentinel(doozerpb.Code_TOO_LARGE)
	// ErrReadOnly: the path is reserved for doozer itself.
	ErrReadOnly = errcode.Sentinel(doozerpb.Code_READ_ONLY)
	// ErrDenied: the node does not accept the caller's identity, or does not allow
	// or support the request.
	ErrDenied = route.ErrDenied
)

// Errors of calls that did not succeed before their deadline. Nothing was done,
// unless the error is also ErrUnknownOutcome.
var (
	// ErrNoQuorum: no reachable node is in contact with a leader that has a
	// majority.
	ErrNoQuorum = errcode.Sentinel(doozerpb.Code_NO_QUORUM)
	// ErrOverloaded: a queue of the cluster remained full until the deadline.
	ErrOverloaded = errcode.Sentinel(doozerpb.Code_OVERLOADED)
	// ErrStopping: the reachable nodes are shutting down.
	ErrStopping = errcode.Sentinel(doozerpb.Code_STOPPING)
	// ErrQuarantined: the reachable nodes serve no requests because their state
	// differs from that of their peers.
	ErrQuarantined = errcode.Sentinel(doozerpb.Code_QUARANTINED)
	// ErrUnreachable: no node responded. Open also returns it.
	ErrUnreachable = route.ErrUnreachable
)

// Other errors.
var (
	// ErrUnknownOutcome: the write may have been applied, or may still be applied.
	// If the client gave up because of the call's context or deadline, the error
	// also matches context.Canceled or context.DeadlineExceeded.
	ErrUnknownOutcome = errcode.Sentinel(doozerpb.Code_UNKNOWN_OUTCOME)
	// ErrClientExpired: the cluster repeatedly forgot this client's id.
	ErrClientExpired = errcode.Sentinel(doozerpb.Code_CLIENT_EXPIRED)
	// ErrInternal: a bug in a node or in the client.
	ErrInternal = errcode.Sentinel(doozerpb.Code_INTERNAL)
	// ErrWrongCluster: a node of another cluster responded.
	ErrWrongCluster = route.ErrWrongCluster
	// ErrReplaced: all addresses of the target have belonged to another cluster for 30 s, as after the
	// store was set up again. The error also matches ErrWrongCluster. It ends watches, because a client
	// never changes its cluster: only a new one can use the other.
	ErrReplaced = route.ErrReplaced
	// ErrClosed: the client is closed.
	ErrClosed = route.ErrClosed
	// ErrBadTarget: the target passed to Open is invalid.
	ErrBadTarget = route.ErrBadTarget
)

// OpError is the error type of all calls. It adds the operation and the path to the
// cause.
type OpError struct {
	// Op is the operation, such as "get", "set" or "watch".
	Op string
	// Path is the path or glob. It is empty if the operation has none.
	Path string
	Err  error
}

func (e *OpError) Error() string {
	if e.Path == "" {
		return e.Op + ": " + e.Err.Error()
	}
	return e.Op + " " + e.Path + ": " + e.Err.Error()
}

// Unwrap returns the cause.
func (e *OpError) Unwrap() error { return e.Err }

// RevMismatchError describes a failed condition. It matches ErrRevMismatch.
type RevMismatchError struct {
	Path string
	// Rev is the current rev of Path, or 0 if the file does not exist.
	Rev int64
	// Index is the index of the first condition that failed in a transaction.
	Index int
	// Present is the current file at Path if a transaction failed. It is nil if the
	// file does not exist or the node did not send it.
	Present *File
	// Dir reports whether the condition was DirUnchanged. Rev is then 0.
	Dir bool
}

func (e *RevMismatchError) Error() string {
	if e.Dir {
		return "revision mismatch: a file below it has changed, appeared or disappeared"
	}
	if e.Rev == 0 {
		return "revision mismatch: there is no file"
	}
	return fmt.Sprintf("revision mismatch: the file is at rev %d", e.Rev)
}

// Is reports whether target is ErrRevMismatch.
func (e *RevMismatchError) Is(target error) bool { return target == ErrRevMismatch }

// TxnError adds to the error of a transaction which part of it failed.
type TxnError struct {
	// Index is the index of the failed condition or, if Op is set, operation.
	Index int
	Op    bool
	Path  string
	Err   error
}

func (e *TxnError) Error() string {
	what := "condition"
	if e.Op {
		what = "operation"
	}
	return fmt.Sprintf("%s %d on %s: %v", what, e.Index, e.Path, e.Err)
}

// Unwrap returns the reason.
func (e *TxnError) Unwrap() error { return e.Err }

// TooLateError reports which revs can still be read. It matches ErrTooLate.
type TooLateError struct {
	// Oldest is the oldest rev that can be read. Changes are available from
	// Oldest+1.
	Oldest int64
	// Kept is an earlier rev at which the requested file can still be read, or 0. The
	// file may have changed between Kept and the requested rev. See Thinned.
	Kept int64
	// Since is the time to which the history reaches back, or zero if it is unknown.
	Since time.Time
}

func (e *TooLateError) Error() string {
	text := fmt.Sprintf("rev is older than the history: the oldest is %d", e.Oldest)
	if !e.Since.IsZero() {
		text += ", of " + e.Since.UTC().Format(time.RFC3339)
	}
	if e.Kept != 0 {
		text += fmt.Sprintf(", but this file can still be read at rev %d", e.Kept)
	}
	return text
}

// Is reports whether target is ErrTooLate.
func (e *TooLateError) Is(target error) bool { return target == ErrTooLate }

// errorOf converts an error that a node returned.
func errorOf(e *doozerpb.Error) error {
	sentinel := errcode.Sentinel(e.GetCode())
	switch e.GetCode() {
	case doozerpb.Code_REV_MISMATCH:
		m := &RevMismatchError{Path: e.GetPath(), Rev: e.GetRev(), Index: int(e.GetIndex())}
		if e.GetPresent().GetExists() {
			f := fileOf(e.GetPresent())
			m.Present = &f
		}
		return m
	case doozerpb.Code_TOO_LATE:
		return &TooLateError{Oldest: e.GetRev(), Kept: e.GetPresent().GetRev(), Since: timeOf(e.GetOldestTime())}
	case doozerpb.Code_NOENT, doozerpb.Code_ISDIR, doozerpb.Code_NOTDIR:
		return sentinel
	case doozerpb.Code_OK:
		return fmt.Errorf("%w: the node sent an error without a code: %s", ErrInternal, e.GetMessage())
	case doozerpb.Code_DEADLINE:
		return &route.MultiError{Text: "the node stopped waiting just before the deadline: " + e.GetMessage(), Errs: []error{sentinel}}
	}
	// Remove the path, since OpError names it.
	message := strings.TrimPrefix(e.GetMessage(), strconv.Quote(e.GetPath())+": ")
	switch {
	case message == "" || message == sentinel.Error():
		return sentinel
	case strings.HasPrefix(message, sentinel.Error()): // a message may begin with the text of its code
		return &route.MultiError{Text: message, Errs: []error{sentinel}}
	}
	return fmt.Errorf("%w: %s", sentinel, message)
}

// responseError returns the error of call k. e is the error that l's node returned.
func responseError(e *doozerpb.Error, k *call, l *route.Link) error {
	err := errorOf(e)
	switch {
	case e.GetCode() == doozerpb.Code_NO_QUORUM && l.Status().Age > 0 && !k.Local:
		return noMajorityError(l)
	case k.Verb == pipe.VerbTxn && e.GetPath() != "":
		return &TxnError{Index: int(e.GetIndex()), Op: e.GetOp(), Path: e.GetPath(), Err: err}
	case e.GetPath() != "" && e.GetPath() != k.Path:
		return fmt.Errorf("%s: %w", e.GetPath(), err)
	}
	return err
}

// noMajorityError returns ErrNoQuorum with the details that l's node reported.
func noMajorityError(l *route.Link) error {
	status := l.Status()
	age := status.Age
	if age > time.Second {
		age = age.Round(100 * time.Millisecond)
	}
	return fmt.Errorf("%w: node %d (%s) was last in touch with a majority %v ago", ErrNoQuorum, status.ID, l.Node.Addr, age)
}

// noReplyError returns the error of an attempt that got no response from l's node
// in time. If the node has no leader, the error gives that as the reason, because
// the node then waits for a leader until the call's deadline.
func noReplyError(l *route.Link) error {
	if l.Status().Stale() {
		return noMajorityError(l)
	}
	return fmt.Errorf("node %d (%s) has not responded", l.Status().ID, l.Node.Addr)
}

// streamError returns the error of an attempt whose stream broke.
func streamError(l *route.Link, cause error) error {
	if route.IsDenied(cause) {
		return fmt.Errorf("%w: %s: %s", ErrDenied, l.Node.Addr, route.StreamText(cause))
	}
	return fmt.Errorf("lost node %d (%s): %s", l.Status().ID, l.Node.Addr, route.StreamText(cause))
}

// timelineError stops a watch stream whose timeline has changed. rev is the store's
// current rev.
type timelineError struct{ rev int64 }

func (*timelineError) Error() string { return "the store was restored from a backup" }

// protoErrorIn returns the protocol error that a gRPC error carries, or nil.
func protoErrorIn(err error) *doozerpb.Error {
	if r, ok := errors.AsType[*protoError](err); ok {
		return r.e
	}
	if e := errcode.Detail(err); e.GetCode() != doozerpb.Code_OK {
		return e
	}
	return nil
}

// watchError returns the final error of a Watch or Log. It is based on e, or on err
// if e is nil.
func watchError(e *doozerpb.Error, err error) error {
	restored, ok := errors.AsType[*timelineError](err)
	switch {
	case e != nil:
		return errorOf(e)
	case ok:
		late := &TooLateError{Oldest: restored.rev}
		return &route.MultiError{Text: late.Error() + ": " + err.Error(), Errs: []error{late}}
	case route.IsDenied(err):
		return fmt.Errorf("%w: %s", ErrDenied, route.StreamText(err))
	}
	return err
}

// rpcError returns the error of a unary call to one node.
func rpcError(err error) error {
	switch e := protoErrorIn(err); {
	case e != nil:
		return errorOf(e)
	case status.Code(err) == codes.DeadlineExceeded:
		return &route.MultiError{Text: "no answer in time", Errs: []error{context.DeadlineExceeded, ErrUnreachable}}
	}
	return fmt.Errorf("%w: %s", ErrUnreachable, route.StreamText(err))
}

// unknownOutcome returns the error of a write that may have been applied. cause is
// the reason that the client stopped trying. last is the error of the last attempt,
// or nil. The error wraps cause but not last, because last may mean that nothing
// was done, which is true only of the last attempt.
func unknownOutcome(cause, last error) error {
	if last == nil {
		last = cause
	}
	text := ErrUnknownOutcome.Error() + ": the write may have been applied, or may still be: " + last.Error()
	return &route.MultiError{Text: text, Errs: []error{ErrUnknownOutcome, cause}}
}

// outcomeStaysUnknown reports whether an earlier attempt of a write may have been
// applied even though the last attempt failed with err. The store remembers the
// result of each write that it executes, and returns it to later attempts. The
// errors below are such results, so they are definite. All other errors come from
// checks before the write is executed. An earlier attempt may have passed these
// checks, because limits can differ between nodes, and access rules can change.
func outcomeStaysUnknown(err error) bool {
	return !isAny(err, ErrRevMismatch, ErrNotExist, ErrIsDir, ErrNotDir)
}
