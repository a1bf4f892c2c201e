package boot

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// TestStopWithoutAMajority checks that a stopping node without reachable peers does
// not wait for pending requests, and does not report them as failed.
func TestStopWithoutAMajority(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.set("c", "/x", "1")
		n := c.nodes["c"]
		client := c.dial(n)
		poll.Until(t, "c reaches a majority", n.reachesMajority)
		c.stop("a", "b")
		poll.Until(t, "the others are lost", func() bool { return !n.reachesMajority() })
		answer := make(chan error, 1)
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), 10*patience)
			defer cancel()
			_, err := client.Set(ctx, &doozerpb.SetRequest{Path: "/x", Value: []byte("2")})
			answer <- err
		}()
		poll.Until(t, "a write is in flight", func() bool { return n.consensus.Status().Waiting > 0 })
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
	})
}
