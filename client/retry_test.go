package client

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/format/errcode"
	doozerpb "github.com/doozer-store/doozer/proto"
)

func TestDecideReply(t *testing.T) {
	stop := retryVerdict{}
	pause := retryVerdict{retry: true, pause: true}
	quit := retryVerdict{retry: true, pause: true, nodeIsUnusable: true}
	type row struct{ read, write, unknown retryVerdict } // unknown: a write whose earlier attempt may have been applied
	same := func(v retryVerdict) row { return row{v, v, v} }
	doubt := retryVerdict{retry: true, pause: true, mayBeApplied: true}
	table := map[doozerpb.Code]row{
		doozerpb.Code_OK:              same(stop),
		doozerpb.Code_REV_MISMATCH:    same(stop),
		doozerpb.Code_NOENT:           same(stop),
		doozerpb.Code_ISDIR:           same(stop),
		doozerpb.Code_NOTDIR:          same(stop),
		doozerpb.Code_BAD_PATH:        same(stop),
		doozerpb.Code_BAD_GLOB:        same(stop),
		doozerpb.Code_BAD_REQUEST:     same(stop),
		doozerpb.Code_TOO_LATE:        same(stop),
		doozerpb.Code_TOO_LARGE:       same(stop),
		doozerpb.Code_READ_ONLY:       same(stop),
		doozerpb.Code_DEADLINE:        same(stop),
		doozerpb.Code_DENIED:          same(stop),
		doozerpb.Code_OVERLOADED:      same(retryVerdict{retry: true, pause: true, minPause: 30 * time.Millisecond}),
		doozerpb.Code_NO_QUORUM:       same(retryVerdict{retry: true, pause: true, nodeLacksMajority: true}),
		doozerpb.Code_STOPPING:        same(quit),
		doozerpb.Code_QUARANTINED:     same(quit),
		doozerpb.Code_UNKNOWN_OUTCOME: {pause, doubt, doubt},
		doozerpb.Code_CLIENT_EXPIRED:  {stop, retryVerdict{retry: true, newID: true}, stop},
		doozerpb.Code_INTERNAL:        {stop, retryVerdict{mayBeApplied: true}, retryVerdict{mayBeApplied: true}},
	}
	for n, name := range doozerpb.Code_name {
		want, ok := table[doozerpb.Code(n)]
		if !ok {
			t.Errorf("%s has no row", name)
			continue
		}
		e := &doozerpb.Error{Code: doozerpb.Code(n)}
		if e.Code == doozerpb.Code_OVERLOADED {
			e.RetryMs = 30
		}
		got := row{decideReply(e, false, false), decideReply(e, true, false), decideReply(e, true, true)}
		if got != want {
			t.Errorf("%s:\n got %+v\nwant %+v", name, got, want)
		}
	}
}

// If an earlier attempt of a write may have been applied, a final error leaves the
// outcome open, unless the error is a result that the store remembers.
func TestDefiniteRefusalsSettleAWrite(t *testing.T) {
	for n, name := range doozerpb.Code_name {
		e := &doozerpb.Error{Code: doozerpb.Code(n)}
		if n == 0 || decideReply(e, true, true).retry {
			continue
		}
		open := true
		switch e.Code {
		case doozerpb.Code_REV_MISMATCH, doozerpb.Code_NOENT, doozerpb.Code_ISDIR, doozerpb.Code_NOTDIR:
			open = false // the store remembers these results
		}
		if got := outcomeStaysUnknown(errorOf(e)); got != open {
			t.Errorf("%s leaves the outcome open: %v, want %v", name, got, open)
		}
	}
}

// A node may reject a write that was already applied through another node, for
// example because its own limits are lower.
func TestRejectedAfterApply(t *testing.T) {
	for _, code := range []doozerpb.Code{doozerpb.Code_TOO_LARGE, doozerpb.Code_READ_ONLY, doozerpb.Code_BAD_REQUEST, doozerpb.Code_DENIED} {
		t.Run(code.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1)
				cl := c.open(t)
				mustSet(t, cl, "/y", "")
				sent := 0
				c.nodes[0].setHook(func(r *doozerpb.Request) fault {
					if r.GetSet() == nil {
						return fault{}
					}
					sent++
					if sent == 1 {
						return fault{cutAfter: true}
					}
					return fault{refuse: nodeError(code, "")}
				})
				_, err := cl.Set(t.Context(), "/x", []byte("1"))
				if !isAll(err, ErrUnknownOutcome, errcode.Sentinel(code)) || Retryable(err) {
					t.Errorf("the write was applied, but the error is %v", err)
				}
				if _, err := cl.Set(t.Context(), "/x", []byte("2")); !errors.Is(err, errcode.Sentinel(code)) || errors.Is(err, ErrUnknownOutcome) {
					t.Errorf("the write was rejected at once, but the error is %v", err)
				}
			})
		})
	}
}

func TestDecideBroken(t *testing.T) {
	gone := status.Error(codes.Unavailable, "gone")
	for _, test := range []struct {
		how      pipe.Outcome
		cause    error
		write    bool
		attempts int
		want     retryVerdict
	}{
		{pipe.Broken, gone, true, 1, retryVerdict{retry: true, mayBeApplied: true}},
		{pipe.Unsent, gone, true, 1, retryVerdict{retry: true}},
		{pipe.Broken, gone, false, 1, retryVerdict{retry: true}},
		{pipe.Broken, gone, false, 2, retryVerdict{retry: true, pause: true}},
		{pipe.Broken, status.Error(codes.PermissionDenied, ""), true, 1, retryVerdict{mayBeApplied: true}},
		{pipe.Unsent, status.Error(codes.Unauthenticated, ""), true, 1, retryVerdict{}},
		{pipe.Broken, pipe.ErrSilent, true, 1, retryVerdict{retry: true, mayBeApplied: true}},
	} {
		if got := decideBroken(test.how, test.cause, test.write, test.attempts); got != test.want {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}

func TestDecideWatch(t *testing.T) {
	again := retryVerdict{retry: true}
	for _, test := range []struct {
		code     doozerpb.Code
		err      error
		noResync bool
		want     retryVerdict
	}{
		{code: doozerpb.Code_TOO_LATE, want: retryVerdict{retry: true, resync: snapshotDelta}},
		{code: doozerpb.Code_TOO_LATE, noResync: true, want: retryVerdict{resync: snapshotDelta}},
		{code: doozerpb.Code_NO_QUORUM, want: again},
		{code: doozerpb.Code_STOPPING, want: again},
		{code: doozerpb.Code_INTERNAL, want: again},
		{code: doozerpb.Code_BAD_GLOB},
		{code: doozerpb.Code_READ_ONLY},
		{err: pipe.ErrSilent, want: again},
		{err: status.Error(codes.Unavailable, ""), want: again},
		{err: status.Error(codes.Unimplemented, "")},
		{err: status.Error(codes.Unimplemented, "unknown service doozer.v1.Doozer"), want: retryVerdict{retry: true}},
		{err: &timelineError{}, want: retryVerdict{retry: true, resync: snapshotAll}},
		{err: &timelineError{}, noResync: true, want: retryVerdict{resync: snapshotAll}},
		{err: &TooLateError{}},
		{err: ErrWrongCluster, want: again},
		{err: ErrInternal},
	} {
		var e *doozerpb.Error
		if test.err == nil {
			e = nodeError(test.code, "")
			test.err = errors.New("refused")
		}
		if got := decideWatch(e, test.err, test.noResync); got != test.want {
			t.Errorf("%v %v: got %+v, want %+v", test.code, test.err, got, test.want)
		}
	}
}

// An error is retryable only if nothing was done and a later call may succeed.
func TestRetryable(t *testing.T) {
	for _, err := range []error{
		ErrUnreachable, ErrNoQuorum, ErrOverloaded, ErrStopping, ErrQuarantined, ErrClientExpired, context.DeadlineExceeded,
		&OpError{Op: "get", Path: "/a", Err: fmt.Errorf("%w: why", ErrNoQuorum)},
	} {
		if !Retryable(err) {
			t.Errorf("%v: not retryable", err)
		}
	}
	for _, err := range []error{
		nil, errors.New("odd"), ErrRevMismatch, ErrNotExist, ErrIsDir, ErrNotDir, ErrBadPath, ErrBadGlob, ErrBadRequest, ErrTooLate,
		ErrTooLarge, ErrReadOnly, ErrDenied, ErrInternal, ErrWrongCluster, ErrClosed, ErrBadTarget, context.Canceled,
		unknownOutcome(context.DeadlineExceeded, ErrNoQuorum),
	} {
		if Retryable(err) {
			t.Errorf("%v: retryable", err)
		}
	}
}

func TestUnavailable(t *testing.T) {
	for err, want := range map[error]bool{
		ErrUnreachable: true, ErrNoQuorum: true, ErrOverloaded: true, ErrStopping: true, ErrQuarantined: true, ErrUnknownOutcome: true,
		ErrClientExpired: true, asNodeTimeout(context.DeadlineExceeded): true, asNodeTimeout(context.Canceled): false,
		ErrDenied: false, ErrTooLate: false, ErrClosed: false, ErrWrongCluster: false, context.DeadlineExceeded: false,
	} {
		if got := Unavailable(&OpError{Op: "set", Err: err}); got != want {
			t.Errorf("%v: got %v, want %v", err, got, want)
		}
	}
}
