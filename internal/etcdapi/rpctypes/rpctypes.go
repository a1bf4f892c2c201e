// Package rpctypes has the errors and the metadata keys of etcd's API.
package rpctypes

import (
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Keys and values of a call's metadata.
const (
	TokenFieldNameGRPC       = "token"
	MetadataRequireLeaderKey = "hasleader"
	MetadataHasLeader        = "true"
)

// The errors of calls. etcd's clients recognize them by their text.
var (
	ErrGRPCEmptyKey               = status.Error(codes.InvalidArgument, "etcdserver: key is not provided")
	ErrGRPCKeyNotFound            = status.Error(codes.InvalidArgument, "etcdserver: key not found")
	ErrGRPCValueProvided          = status.Error(codes.InvalidArgument, "etcdserver: value is provided")
	ErrGRPCLeaseProvided          = status.Error(codes.InvalidArgument, "etcdserver: lease is provided")
	ErrGRPCTooManyOps             = status.Error(codes.InvalidArgument, "etcdserver: too many operations in txn request")
	ErrGRPCDuplicateKey           = status.Error(codes.InvalidArgument, "etcdserver: duplicate key given in txn request")
	ErrGRPCInvalidSortOption      = status.Error(codes.InvalidArgument, "etcdserver: invalid sort option")
	ErrGRPCCompacted              = status.Error(codes.OutOfRange, "etcdserver: mvcc: required revision has been compacted")
	ErrGRPCFutureRev              = status.Error(codes.OutOfRange, "etcdserver: mvcc: required revision is a future revision")
	ErrGRPCNoSpace                = status.Error(codes.ResourceExhausted, "etcdserver: mvcc: database space exceeded")
	ErrGRPCLeaseNotFound          = status.Error(codes.NotFound, "etcdserver: requested lease not found")
	ErrGRPCLeaseExist             = status.Error(codes.FailedPrecondition, "etcdserver: lease already exists")
	ErrGRPCLeaseTTLTooLarge       = status.Error(codes.OutOfRange, "etcdserver: too large lease TTL")
	ErrGRPCRequestTooLarge        = status.Error(codes.InvalidArgument, "etcdserver: request is too large")
	ErrGRPCRequestTooManyRequests = status.Error(codes.ResourceExhausted, "etcdserver: too many requests")
	ErrGRPCUserEmpty              = status.Error(codes.InvalidArgument, "etcdserver: user name is empty")
	ErrGRPCAuthFailed             = status.Error(codes.InvalidArgument, "etcdserver: authentication failed, invalid user ID or password")
	ErrGRPCPermissionDenied       = status.Error(codes.PermissionDenied, "etcdserver: permission denied")
	ErrGRPCAuthNotEnabled         = status.Error(codes.FailedPrecondition, "etcdserver: authentication is not enabled")
	ErrGRPCInvalidAuthToken       = status.Error(codes.Unauthenticated, "etcdserver: invalid auth token")
	ErrGRPCNoLeader               = status.Error(codes.Unavailable, "etcdserver: no leader")
	ErrGRPCStopped                = status.Error(codes.Unavailable, "etcdserver: server stopped")
	ErrGRPCTimeout                = status.Error(codes.Unavailable, "etcdserver: request timed out")
)

// The errors that responses contain as text.
var (
	ErrCompacted = errors.New(status.Convert(ErrGRPCCompacted).Message())
	ErrNoLeader  = errors.New(status.Convert(ErrGRPCNoLeader).Message())
)
