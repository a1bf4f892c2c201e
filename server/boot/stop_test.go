package boot

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/datadir"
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

// stopWithin stops a node with the given time for its clients.
func (c *testCluster) stopWithin(name string, limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	c.nodes[name].Stop(ctx)
	delete(c.nodes, name)
}

// hang connects a client that never responds, so that the node waits for it when it stops.
func (c *testCluster) hang(n *Node) {
	c.t.Helper()
	conn, err := c.net.Dial(c.t.Context(), n.Addr())
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = conn.Close() })
	synctest.Wait()
}

func TestHungClientLeavesTimeForTheCheckpoint(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		n := c.single(0)
		c.set("a", "/last", "1")
		c.hang(n)
		began := time.Now()
		c.stopWithin("a", 5*time.Second)
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("the node has waited %v for its client", took)
		}
		if have, want := n.db.Meta().Index, n.consensus.Applied(); have != want {
			t.Errorf("the checkpoint ends at %d of %d", have, want)
		}
	})
}

func TestRepairOutlastsTheTimeOfAStop(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		n := c.single(time.Second)
		c.harm("a", datadir.StateFile, flipBit)
		c.repaired("a", 1)
		c.harm("a", datadir.StateFile, flipBit)
		if err := n.scrub(t.Context()); err == nil || !n.Damaged() {
			t.Fatalf("the second damage is not pending: %v", err)
		}
		c.stopWithin("a", 0)
		c.scrubbing(0, "a")
		c.wantPrecious("a")
	})
}

// TestStopSkipsALongCheckpoint stops a node with 5 MiB of unsaved values, which take three
// transactions.
func TestStopSkipsALongCheckpoint(t *testing.T) {
	for commitTime, wantSaved := range map[time.Duration]bool{time.Second: true, 2 * time.Second: false} {
		simulateAs(t, fmt.Sprint(commitTime), func(t *testing.T, c *testCluster) {
			c.spec = "a=" + c.addr()
			c.start("a")
			c.ready()
			n := c.nodes["a"]
			slowly := func(func(k, v []byte) error, func(k []byte) error) error {
				time.Sleep(commitTime)
				return nil
			}
			if err := n.db.Commit(n.db.Meta(), slowly); err != nil {
				t.Fatal(err)
			}
			value := strings.Repeat("x", DefaultMaxValue)
			for i := range 5 {
				c.set("a", fmt.Sprint("/large/", i), value)
			}
			c.stopWithin("a", 5*time.Second)
			if saved := n.db.Meta().Index == n.consensus.Applied(); saved != wantSaved {
				t.Errorf("the checkpoint ends at %d of %d", n.db.Meta().Index, n.consensus.Applied())
			}
			c.start("a")
			if got, err := c.get("a", "/large/4"); got != value {
				t.Errorf("after a restart, the value has %d bytes: %v", len(got), err)
			}
		})
	}
}

func TestStopHandsOverAndClosesTheLog(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		leader, _ := c.roles()
		n := c.nodes[leader]
		c.stop(leader)
		if !regexp.MustCompile(`(?s)msg=stopping.*msg=leader at=` + leader).MatchString(c.logs.String()) {
			t.Error("the leader has stopped before it had a successor")
		}
		if _, err := n.wal.Rotate(); err == nil {
			t.Error("the log is still open")
		}
	})
}
