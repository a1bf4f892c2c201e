package httpsession

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// newError returns an error with doozer's code. path is the file that the error is
// about, or "".
func newError(code doozerpb.Code, path, format string, args ...any) error {
	e := &doozerpb.Error{Code: code, Path: path, Message: fmt.Sprintf(format, args...)}
	st, err := status.New(codes.Unknown, e.Message).WithDetails(e)
	if err != nil { // the path or the message is not UTF-8
		return newError(code, "", "%q", e.Message)
	}
	return st.Err()
}

func badRequest(format string, args ...any) error {
	return newError(doozerpb.Code_BAD_REQUEST, "", format, args...)
}

// codesOfErrors has the code for the errors of the store and the recipes. The first
// row that matches applies.
var codesOfErrors = []struct {
	err  error
	code doozerpb.Code
}{
	{client.ErrUnknownOutcome, doozerpb.Code_UNKNOWN_OUTCOME},
	{lockqueue.ErrBadName, doozerpb.Code_BAD_PATH},
	{lockqueue.ErrBadLimit, doozerpb.Code_BAD_REQUEST},
	{lockqueue.ErrConf, doozerpb.Code_REV_MISMATCH},
	{registry.ErrBadAddr, doozerpb.Code_BAD_REQUEST},
	{client.ErrBadPath, doozerpb.Code_BAD_PATH},
	{client.ErrBadGlob, doozerpb.Code_BAD_PATH},
	{client.ErrIsDir, doozerpb.Code_ISDIR},
	{client.ErrNotDir, doozerpb.Code_NOTDIR},
	{client.ErrTooLarge, doozerpb.Code_TOO_LARGE},
	{client.ErrOverloaded, doozerpb.Code_OVERLOADED},
	{context.Canceled, doozerpb.Code_STOPPING}, // or the caller has disconnected
}

// statusOf converts err to the error of a request. If the request has made its
// change, a transient error must not claim that nothing was done.
func statusOf(err error, changed bool) error {
	if _, ok := err.(interface{ GRPCStatus() *status.Status }); ok {
		return err
	}
	transient := lockqueue.Transient(err) || errors.Is(err, context.Canceled)
	if changed && transient {
		return newError(doozerpb.Code_UNKNOWN_OUTCOME, "", "the request was applied, but its result could not be read: repeat it (%v)", err)
	}
	for _, row := range codesOfErrors {
		if errors.Is(err, row.err) {
			return newError(row.code, "", "%v", err)
		}
	}
	if transient {
		return newError(doozerpb.Code_NO_QUORUM, "", "%v", err)
	}
	return newError(doozerpb.Code_INTERNAL, "", "%v", err)
}
