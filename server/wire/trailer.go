package wire

import (
	"encoding/base64"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
)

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
	out := &doozerpb.Error{
		Code: e.Code, Message: e.Message, Path: e.Path, Rev: e.Rev, Index: e.Index, Op: e.Op, RetryMs: e.RetryMs,
	}
	if p := e.Present; p != nil {
		out.Present = &doozerpb.File{
			Path: p.Path, Rev: p.Rev, Len: p.Len, Time: p.Time, Author: p.Author, Message: p.Message, Exists: p.Exists,
		}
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
