package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// After the client has detected a restore, it rejects nodes that are still at the
// previous timeline.
func TestEpochNeverFalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.open(t)
		restored := cl.Restored()
		mustSet(t, cl, "/x", "0")
		select {
		case <-restored:
			t.Error("Restored was closed without a restore")
		default:
		}
		c.set(func() { c.epoch = 500; clear(c.known) })
		mustSet(t, cl, "/x", "1")
		<-restored
		c.set(func() { c.epoch = 1 })
		if _, err := cl.Get(t.Context(), "/x"); !errors.Is(err, ErrWrongCluster) {
			t.Errorf("a read of the old epoch: %v", err)
		}
		c.set(func() { c.epoch = 500 })
		mustSet(t, cl, "/x", "2")
	})
}

// fakeOperator returns a fixed result for each membership request.
type fakeOperator struct {
	doozerpb.UnimplementedOperatorServer
	err error
}

// errNoReply makes a fakeOperator wait until its caller has given up.
var errNoReply = errors.New("no reply")

func (o fakeOperator) Wish(ctx context.Context, _ *doozerpb.WishRequest) (*doozerpb.WishResponse, error) {
	if o.err == errNoReply {
		<-ctx.Done()
	}
	return &doozerpb.WishResponse{Rev: 7}, o.err
}

// openWithOperators returns a client of nodes that each return their error for membership
// requests. The first node is the leader.
func openWithOperators(t *testing.T, errs ...error) *Client {
	c := newCluster(t, len(errs))
	for i, err := range errs {
		n := c.nodes[i]
		n.kill()
		n.lis = &fakeListener{Listener: network.ListenAt(n.addr())}
		n.srv = grpc.NewServer()
		doozerpb.RegisterDoozerServer(n.srv, &fakeService{n: n})
		doozerpb.RegisterOperatorServer(n.srv, fakeOperator{err: err})
		go n.srv.Serve(n.lis)
	}
	return c.open(t)
}

// TestWishOutcome checks that a membership request with an unknown outcome is
// repeated on the next node, and that its error doesn't claim that nothing was
// done.
func TestWishOutcome(t *testing.T) {
	unknown := rpcNodeError(doozerpb.Code_UNKNOWN_OUTCOME, 0)
	noQuorum := rpcNodeError(doozerpb.Code_NO_QUORUM, 0)
	broken := status.Error(codes.Unavailable, "error reading from server: EOF")
	for _, tt := range []struct {
		first, second error
		want          error
	}{
		{nil, noQuorum, nil},
		{unknown, nil, nil},
		{unknown, noQuorum, ErrUnknownOutcome},
		{noQuorum, unknown, ErrUnknownOutcome},
		{noQuorum, noQuorum, ErrNoQuorum},
		{broken, nil, nil},
		{broken, noQuorum, ErrUnknownOutcome},
		{broken, rpcNodeError(doozerpb.Code_BAD_REQUEST, 0), ErrUnknownOutcome},
		{noQuorum, broken, ErrUnknownOutcome},
		{rpcNodeError(doozerpb.Code_INTERNAL, 0), noQuorum, ErrUnknownOutcome},
	} {
		synctest.Test(t, func(t *testing.T) {
			rev, err := openWithOperators(t, tt.first, tt.second).WishMembers(t.Context(), MembersWish{Remove: "c"})
			if !errors.Is(err, tt.want) || (err == nil) != (rev == 7) || tt.want == ErrUnknownOutcome && errors.Is(err, ErrNoQuorum) {
				t.Errorf("%v, then %v: rev %d, %v", tt.first, tt.second, rev, err)
			}
		})
	}
}

// A membership request whose context ends before the reply may have been stored.
func TestWishWithoutReply(t *testing.T) {
	for _, cause := range []error{context.Canceled, context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			cl := openWithOperators(t, errNoReply, errNoReply)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			if cause == context.Canceled {
				time.AfterFunc(time.Second, cancel)
			}
			_, err := cl.WishMembers(ctx, MembersWish{Remove: "c"})
			if !errors.Is(err, ErrUnknownOutcome) || !errors.Is(err, cause) || errors.Is(err, ErrUnreachable) {
				t.Errorf("%v, want an unknown outcome after %v", err, cause)
			}
		})
	}
}
