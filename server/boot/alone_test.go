package boot

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// TestStopWithoutAMajority checks that a stopping node without reachable peers does
// not wait for pending requests, and does not report them as failed.
func TestStopWithoutAMajority(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	c.start("a", "b", "c")
	c.set("c", "/x", "1")
	n := c.nodes["c"]
	client := dial(t, n)
	eventually(t, "c reaches a majority", func() error {
		if !n.reachesMajority() {
			return errors.New("no majority reached")
		}
		return nil
	})
	c.stop("a")
	c.stop("b")
	eventually(t, "the others are lost", func() error {
		if n.reachesMajority() {
			return errors.New("still connected to a majority")
		}
		return nil
	})
	answer := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*patience)
		defer cancel()
		_, err := client.Set(ctx, &doozerpb.SetRequest{Path: "/x", Value: []byte("2")})
		answer <- err
	}()
	eventually(t, "a write is in flight", func() error {
		if n.consensus.Status().Waiting == 0 {
			return errors.New("no pending write")
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	n.Stop(ctx)
	if ctx.Err() != nil {
		t.Error("Stop waited until its context expired")
	}
	select {
	case err := <-answer:
		// The same as for a lost connection: the outcome is unknown.
		if code := status.Code(err); code != codes.Unavailable && code != codes.Canceled && code != codes.Unknown {
			t.Errorf("the write returned %v: %v", code, err)
		}
	case <-time.After(patience):
		t.Error("the write did not return")
	}
}
