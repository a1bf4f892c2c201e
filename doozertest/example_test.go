package doozertest_test

import (
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
)

// t stands for the parameter of a test function.
var t *testing.T

// This test checks that a lock outlives a leader that hangs. It covers a minute, and
// takes a fraction of a second.
func Example() {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		s, err := session.Open(t.Context(), c.Client())
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		held, err := lock.Acquire(t.Context(), s, "backup")
		if err != nil {
			t.Fatal(err)
		}

		c.Leader().Freeze()
		time.Sleep(time.Minute)

		if err := held.Context().Err(); err != nil {
			t.Error("the lock is lost:", err)
		}
	})
}

// TestExample runs the example, which needs a test.
func TestExample(test *testing.T) {
	t = test
	Example()
}
