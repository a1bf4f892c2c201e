// Package errcode has the error for each code of the protocol. Package client exports them.
package errcode

import (
	"context"
	"errors"

	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
)

var sentinels = map[doozerpb.Code]error{
	doozerpb.Code_OK:              nil,
	doozerpb.Code_REV_MISMATCH:    errors.New("revision mismatch"),
	doozerpb.Code_NOENT:           errors.New("no such file or directory"),
	doozerpb.Code_ISDIR:           errors.New("is a directory"),
	doozerpb.Code_NOTDIR:          errors.New("not a directory"),
	doozerpb.Code_BAD_PATH:        errors.New("bad path"),
	doozerpb.Code_BAD_GLOB:        errors.New("bad glob"),
	doozerpb.Code_BAD_REQUEST:     errors.New("bad request"),
	doozerpb.Code_TOO_LATE:        errors.New("rev is older than the history"),
	doozerpb.Code_TOO_LARGE:       errors.New("too large"),
	doozerpb.Code_OVERLOADED:      errors.New("overloaded"),
	doozerpb.Code_UNKNOWN_OUTCOME: errors.New("outcome unknown"),
	doozerpb.Code_NO_QUORUM:       errors.New("no majority"),
	doozerpb.Code_DEADLINE:        context.DeadlineExceeded,
	doozerpb.Code_CLIENT_EXPIRED:  errors.New("client id expired"),
	doozerpb.Code_READ_ONLY:       errors.New("read-only path"),
	doozerpb.Code_DENIED:          errors.New("denied"),
	doozerpb.Code_STOPPING:        errors.New("node is stopping"),
	doozerpb.Code_QUARANTINED:     errors.New("node is quarantined"),
	doozerpb.Code_INTERNAL:        errors.New("internal error"),
}

// Sentinel returns the error for a code. An unknown code counts as INTERNAL.
func Sentinel(code doozerpb.Code) error {
	if err, ok := sentinels[code]; ok {
		return err
	}
	return sentinels[doozerpb.Code_INTERNAL]
}

// Named returns the error for the code with the given name, or nil for an unknown name. The codes of
// package store have the same names.
func Named(name string) error { return sentinels[doozerpb.Code(doozerpb.Code_value[name])] }

// Detail returns the protocol's error in a gRPC error, or nil.
func Detail(err error) *doozerpb.Error {
	for _, d := range status.Convert(err).Details() {
		if e, ok := d.(*doozerpb.Error); ok {
			return e
		}
	}
	return nil
}
