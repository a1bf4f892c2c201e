package wire

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/format/errcode"
	"github.com/doozer-store/doozer/internal/format/livestate"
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
	if e.Time != 0 {
		out.OldestTime = e.Time
		out.Message += "; the history reaches back to " + time.Unix(0, e.Time).UTC().Format(time.RFC3339)
	}
	if e.Code == store.TooLarge && livestate.KindAt(e.Path) == livestate.Sessions {
		out.Message += "; never delete all of /session, because that ends every lock"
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
// time for which the node has lacked a majority. Clients must know whether a write
// may have been applied: only ErrUnknown leaves that open. An unexpected error is a
// bug and becomes INTERNAL.
func ConsensusError(err error, age time.Duration) *doozerpb.Error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, consensus.ErrDeadline):
		return Errorf(doozerpb.Code_NO_QUORUM, "no majority answered before the deadline: last in touch with one %v ago; nothing was done",
			age.Round(time.Millisecond))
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

// ReceiveError returns the error that ends a stream if receiving a message has failed with err.
func ReceiveError(err error) *doozerpb.Error {
	if e := errcode.Detail(err); e != nil {
		return e
	}
	return Errorf(doozerpb.Code_BAD_REQUEST, "can't read the stream: %v", err)
}

// gRPC sends the error of a unary or streaming RPC in HTTP/2 headers. Most
// libraries and proxies reject large headers. The caller would then see a generic
// gRPC error, or none, and not know that a write was rejected. So errors are
// shortened to fit. On Do, errors are ordinary messages and remain complete.

const (
	// maxTrailer is the maximum size in bytes of an RPC's error in HTTP/2 headers.
	// Details that don't fit are omitted. Proxies and libraries accept at least 4
	// KiB, and grpc adds some headers itself. maxSentence is the maximum length of
	// the error's message if the error has to be shortened.
	maxTrailer  = 4<<10 - 256
	maxSentence = 300
)

// Status converts e to the error of a unary or streaming RPC: a gRPC status with
// e as a detail, shortened if necessary.
func Status(e *doozerpb.Error) error {
	if e == nil {
		return nil
	}
	code := codes.Internal
	if int(e.Code) < len(grpcCodes) && e.Code > 0 {
		code = grpcCodes[e.Code]
	}
	e = fitTrailer(e)
	st, err := status.New(code, e.Message).WithDetails(e)
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	return st.Err()
}

// fitTrailer removes parts of e until it fits into a trailer. It begins with the
// parts that callers need least: the value of the current file, which they can
// read; the author and message of its last change; the middle of the error message;
// and the path, because Index still shows callers which part of their request
// failed.
func fitTrailer(e *doozerpb.Error) *doozerpb.Error {
	if trailerSize(e) <= maxTrailer {
		return e
	}
	// Make a copy, because the file may belong to the store.
	out := proto.CloneOf(e)
	if out.Present != nil {
		out.Present.Value = nil
	}
	for _, leaveOut := range []func(){
		func() {
			if out.Present != nil {
				out.Present.Path, out.Present.Author, out.Present.Message = "", "", ""
			}
		},
		func() { out.Message = shorten(out.Message, maxSentence) },
		func() { out.Path = "" },
	} {
		if trailerSize(out) <= maxTrailer {
			break
		}
		leaveOut()
	}
	return out
}

// trailerSize returns an upper bound of the size of e in the headers. They contain
// the message, with special characters escaped, and a base64-encoded status with
// the message and e.
func trailerSize(e *doozerpb.Error) int {
	n := len(e.Message)
	for i := range len(e.Message) {
		if c := e.Message[i]; c < ' ' || c > '~' || c == '%' {
			n += 2
		}
	}
	return n + base64.StdEncoding.EncodedLen(len(e.Message)+proto.Size(e)+64)
}

// shorten returns s. If s is longer than n bytes, shorten removes the middle.
func shorten(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:n/2], "") + " ... " + strings.ToValidUTF8(s[len(s)-n/2:], "")
}
