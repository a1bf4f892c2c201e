package wire

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// CodeCount is one more than the largest doozerpb.Code.
const CodeCount = int(doozerpb.Code_DENIED) + 1

// grpcCodes maps doozer's codes to gRPC codes, for clients that don't know doozer.
// Package client has the inverse table. A test checks that every doozer code has a
// row.
var grpcCodes = [...]codes.Code{
	doozerpb.Code_OK:              codes.OK,
	doozerpb.Code_REV_MISMATCH:    codes.Aborted,
	doozerpb.Code_NOENT:           codes.NotFound,
	doozerpb.Code_ISDIR:           codes.FailedPrecondition,
	doozerpb.Code_NOTDIR:          codes.FailedPrecondition,
	doozerpb.Code_BAD_PATH:        codes.InvalidArgument,
	doozerpb.Code_BAD_GLOB:        codes.InvalidArgument,
	doozerpb.Code_BAD_REQUEST:     codes.InvalidArgument,
	doozerpb.Code_TOO_LATE:        codes.OutOfRange,
	doozerpb.Code_TOO_LARGE:       codes.InvalidArgument,
	doozerpb.Code_OVERLOADED:      codes.ResourceExhausted,
	doozerpb.Code_UNKNOWN_OUTCOME: codes.DeadlineExceeded,
	doozerpb.Code_NO_QUORUM:       codes.Unavailable,
	doozerpb.Code_DEADLINE:        codes.DeadlineExceeded,
	doozerpb.Code_CLIENT_EXPIRED:  codes.FailedPrecondition,
	doozerpb.Code_READ_ONLY:       codes.PermissionDenied,
	doozerpb.Code_STOPPING:        codes.Unavailable,
	doozerpb.Code_QUARANTINED:     codes.DataLoss,
	doozerpb.Code_INTERNAL:        codes.Internal,
	doozerpb.Code_DENIED:          codes.PermissionDenied,
}

// storeCodes maps the store's codes to the protocol's.
var storeCodes = [...]doozerpb.Code{
	store.OK:            doozerpb.Code_OK,
	store.RevMismatch:   doozerpb.Code_REV_MISMATCH,
	store.NoEnt:         doozerpb.Code_NOENT,
	store.IsDir:         doozerpb.Code_ISDIR,
	store.NotDir:        doozerpb.Code_NOTDIR,
	store.BadPath:       doozerpb.Code_BAD_PATH,
	store.BadGlob:       doozerpb.Code_BAD_GLOB,
	store.BadRequest:    doozerpb.Code_BAD_REQUEST,
	store.TooLate:       doozerpb.Code_TOO_LATE,
	store.TooLarge:      doozerpb.Code_TOO_LARGE,
	store.ClientExpired: doozerpb.Code_CLIENT_EXPIRED,
	store.ReadOnly:      doozerpb.Code_READ_ONLY,
	store.RulesChanged:  doozerpb.Code_OVERLOADED, // never sent: pendingWrite.done checks the rules again instead
	store.Denied:        doozerpb.Code_DENIED,
}

// Errorf returns an Error of the protocol. The message is for people and names the
// fix if there is one. Programs use the code.
func Errorf(code doozerpb.Code, format string, args ...any) *doozerpb.Error {
	return &doozerpb.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// ErrorOf converts an error of the store to one of the protocol. If a condition
// failed, the error includes the current file and its value, so that the writer can
// try again without another read.
func ErrorOf(err error) *doozerpb.Error {
	if err == nil {
		return nil
	}
	e, ok := errors.AsType[*store.Error](err)
	if !ok {
		return Errorf(doozerpb.Code_BAD_REQUEST, "%v", err)
	}
	if e == nil { // a *store.Error that is nil
		return nil
	}
	out := &doozerpb.Error{
		Code:    doozerpb.Code_INTERNAL,
		Message: strings.ToValidUTF8(e.Error(), "\uFFFD"),
		Path:    strings.ToValidUTF8(e.Path, "\uFFFD"), // an invalid path can have any bytes
		Rev:     e.Rev,
		Index:   uint32(e.Index),
		Op:      e.Op,
	}
	if int(e.Code) < len(storeCodes) {
		out.Code = storeCodes[e.Code]
	}
	switch {
	case e.Present != nil:
		out.Present = FileOf(e.Present, e.Code == store.RevMismatch)
	case e.Code == store.RevMismatch:
		out.Present = &doozerpb.File{Path: out.Path}
	}
	return out
}

// ConsensusError converts an error of consensus to one of the protocol. age is the
// time since the node last heard from a leader. Clients must know whether a write
// may have been applied: only ErrUnknown leaves that open. An unexpected error is a
// bug and becomes INTERNAL. TestEveryConsensusErrorHasARow fails if its table lacks
// an error of consensus.
func ConsensusError(err error, age time.Duration) *doozerpb.Error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, consensus.ErrDeadline):
		return Errorf(doozerpb.Code_NO_QUORUM, "no majority answered before the deadline: last heard from a leader %v ago; nothing was done", age.Round(time.Millisecond))
	case errors.Is(err, consensus.ErrUnknown):
		return Errorf(doozerpb.Code_UNKNOWN_OUTCOME, "it is unknown whether the write was applied: %v", err)
	case errors.Is(err, consensus.ErrOverloaded):
		return Overloaded("%v", err)
	case errors.Is(err, consensus.ErrTooLarge):
		return Errorf(doozerpb.Code_TOO_LARGE, "%v", err)
	case errors.Is(err, consensus.ErrStopped):
		return Stopping()
	default:
		return Errorf(doozerpb.Code_INTERNAL, "%v", err)
	}
}

// The errors that Overloaded, Stopping and Quarantined return don't depend on the
// request. The client can retry the request later or on another node.

// retryOverloaded is the delay that OVERLOADED suggests before a retry.
const retryOverloaded = 100 * time.Millisecond

func Overloaded(format string, args ...any) *doozerpb.Error {
	e := Errorf(doozerpb.Code_OVERLOADED, format, args...)
	e.RetryMs = uint32(retryOverloaded.Milliseconds())
	return e
}

func Stopping() *doozerpb.Error {
	return Errorf(doozerpb.Code_STOPPING, "the node is stopping; nothing was done")
}

func Quarantined(reason string) *doozerpb.Error {
	return Errorf(doozerpb.Code_QUARANTINED, "the node is quarantined: %s", reason)
}
