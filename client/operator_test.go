package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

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

func (o fakeOperator) Wish(context.Context, *doozerpb.WishRequest) (*doozerpb.WishResponse, error) {
	return &doozerpb.WishResponse{Rev: 7}, o.err
}

// TestWishOutcome checks that a membership request with an unknown outcome is
// repeated on the next node, and that its error doesn't claim that nothing was
// done.
func TestWishOutcome(t *testing.T) {
	unknown := rpcNodeError(doozerpb.Code_UNKNOWN_OUTCOME, 0)
	noQuorum := rpcNodeError(doozerpb.Code_NO_QUORUM, 0)
	for _, tt := range []struct {
		first, second error
		want          error
	}{
		{nil, noQuorum, nil},
		{unknown, nil, nil},
		{unknown, noQuorum, ErrUnknownOutcome},
		{noQuorum, unknown, ErrUnknownOutcome},
		{noQuorum, noQuorum, ErrNoQuorum},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2)
			for i, err := range []error{tt.first, tt.second} { // the first node is the leader
				n := c.nodes[i]
				n.kill()
				n.lis = &fakeListener{Listener: network.ListenAt(n.addr())}
				n.srv = grpc.NewServer()
				doozerpb.RegisterDoozerServer(n.srv, &fakeService{n: n})
				doozerpb.RegisterOperatorServer(n.srv, fakeOperator{err: err})
				go n.srv.Serve(n.lis)
			}
			rev, err := c.open(t).WishMembers(t.Context(), MembersWish{Remove: "c"})
			if !errors.Is(err, tt.want) || (err == nil) != (rev == 7) || tt.want == ErrUnknownOutcome && errors.Is(err, ErrNoQuorum) {
				t.Errorf("%v, then %v: rev %d, %v", tt.first, tt.second, rev, err)
			}
		})
	}
}
