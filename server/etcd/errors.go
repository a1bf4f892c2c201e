package etcd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// Errors for limits that etcd doesn't have. They begin like the nearest error of etcd.
var (
	errTooManyChanges = explain(rpctypes.ErrGRPCTooManyOps, "doozer changes at most %d files at once, and a key with a lease has two; "+
		"use smaller requests, or 'doozer del -r /etcd/DIR' to delete a large directory", store.MaxTxnParts)
	errTooManyWrites      = explain(rpctypes.ErrGRPCTooManyOps, "a branch and its nested transactions have at most %d puts and deletes", maxBranchWrites)
	errTooManyMixedLeases = explain(rpctypes.ErrGRPCTooManyOps, "a transaction can put about 150 keys with a lease, "+
		"unless all its keys have the same one; use a transaction for each lease")
	errTooManyReads   = explain(rpctypes.ErrGRPCTooManyOps, "a request and its nested transactions have at most %d compares and ranges", maxTxnReads)
	errTooManyKeys    = explain(rpctypes.ErrGRPCRequestTooLarge, "the ranges of the request have more keys than the whole store; use fewer ranges")
	errTooManyValues  = explain(rpctypes.ErrGRPCRequestTooLarge, "a response has at most 2 GiB; use a lower limit, or RangeStream")
	errTooManyLeases  = explain(rpctypes.ErrGRPCRequestTooManyRequests, "doozer has at most %d leases, and half as many for one identity", maxLeases)
	errTooManyWatches = explain(rpctypes.ErrGRPCRequestTooManyRequests, "a node has at most %d watches, and half as many for one identity", maxWatches)
)

func errTooMuchToWrite(limit int) error {
	return explain(rpctypes.ErrGRPCRequestTooLarge, "doozer changes at most %d KiB at once, and deleted keys count too; "+
		"use smaller requests, or 'doozer del -r /etcd/DIR' to delete a large directory", limit>>10)
}

func explain(err error, format string, args ...any) error {
	s := status.Convert(err)
	return status.Errorf(s.Code(), "%s: %s", s.Message(), fmt.Sprintf(format, args...))
}

// denied converts the result of a check of the caller's rights. The path goes into the
// audit log.
func denied(e *store.Error) error {
	if e == nil {
		return nil
	}
	s, _ := status.Convert(rpctypes.ErrGRPCPermissionDenied).WithDetails(&doozerpb.Error{Code: doozerpb.Code_DENIED, Path: e.Path})
	return s.Err() // WithDetails fails only for the code OK
}

// convertError converts the error of a method. Clients compare the texts, so they are etcd's.
func convertError(ctx context.Context, method string, err error) error {
	// isClientError reports that err comes from doozer's client, and hasStatus that it has a
	// gRPC status, as etcd's errors do.
	_, isClientError := errors.AsType[*client.OpError](err)
	s, hasStatus := status.FromError(err)
	switch {
	case hasStatus && !isClientError && s.Code() == codes.Unimplemented:
		return unsupported(method)
	case hasStatus && !isClientError:
		return err
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	case errors.Is(err, client.ErrUnknownOutcome):
	case errors.Is(err, client.ErrTooLarge): // the sizes of the request were checked before
		return rpctypes.ErrGRPCNoSpace
	case errors.Is(err, client.ErrOverloaded):
		return rpctypes.ErrGRPCRequestTooManyRequests
	case errors.Is(err, client.ErrNotDir), errors.Is(err, client.ErrIsDir):
		return status.Errorf(codes.FailedPrecondition,
			"a file that is not a key is in the way (%v); find it along that path with 'doozer stat', and delete it", err)
	}
	return rpctypes.ErrGRPCTimeout
}

// unsupported returns the error for a method that the port doesn't have.
func unsupported(method string) error {
	name := path.Base(method)
	advice := "see docs/etcd.md"
	switch {
	case strings.HasPrefix(method, "/etcdserverpb.Auth/"):
		advice = "use 'doozerd init' and 'doozer access'"
	case strings.HasPrefix(name, "Member"):
		advice = "use 'doozerd --join' and 'doozer cluster'"
	case name == "Snapshot":
		advice = "use 'doozer backup'"
	case name == "Hash", name == "HashKV":
		advice = "nodes compare their hashes themselves; 'doozer status -o json' shows them"
	case name == "MoveLeader":
		advice = "a leader that is stopped transfers leadership; 'doozer status' shows it"
	case name == "Defragment", name == "Alarm":
		advice = "it is not needed; 'doozer status' shows sizes and warnings"
	case name == "Downgrade":
		advice = "see 'doozer cluster level --help'"
	}
	return status.Errorf(codes.Unimplemented, "doozer does not support etcd's %s: %s", name, advice)
}
