package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/test/need"
)

func TestNoMajority(t *testing.T) {
	need.Tier(t, need.All)
	for _, way := range []struct {
		name         string
		stop, revive func(n *cluster.Node)
	}{
		{"paused", (*cluster.Node).Pause, (*cluster.Node).Resume},
		{"killed", (*cluster.Node).Kill, (*cluster.Node).Start},
	} {
		for _, leaderStays := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, leader stays %v", way.name, leaderStays), func(t *testing.T) {
				t.Parallel()
				noMajority(t, leaderStays, way.stop, way.revive)
			})
		}
	}
}

func noMajority(t *testing.T, leaderStays bool, stop, revive func(n *cluster.Node)) {
	c := start(t, cluster.Options{})
	third := c.Leader()
	if !leaderStays {
		third = c.Others(third)[0]
	}
	all, one := c.Client(), c.ClientAt(third)
	mustSet(t, all, "/x", "before")
	mustGet(t, one, "/x", "before")
	c.WaitEqual(cluster.StartLimit) // a node that is being stopped may still serve the local read, so it needs the file too
	stopped := c.Others(third)
	for _, n := range stopped {
		stop(n)
	}
	for what, cl := range map[string]*client.Client{"a client of the third node": one, "a client of all nodes": all} {
		start := time.Now()
		mustGet(t, cl, "/x", "before", client.Local())
		t.Logf("%s: local get after %v", what, time.Since(start).Round(time.Millisecond))
	}
	for what, cl := range map[string]*client.Client{"a client of the third node": one, "a client of all nodes": all} {
		// After that, the client's errors can explain why its requests time out.
		cluster.Eventually(t, cluster.RecoverLimit, what+" learns that the third node has no leader", func() (bool, string) {
			self, err := cl.Self(within(t, cluster.RecoverLimit))
			return err == nil && self.Age > time.Second, fmt.Sprintf("age %v, %v", self.Age, err)
		})
	}
	for what, cl := range map[string]*client.Client{"a client of the third node": one, "a client of all nodes": all} {
		expectNoMajority(t, what, cl)
	}
	revive(stopped[0])
	start := time.Now()
	mustGet(t, all, "/x", "before")
	t.Logf("get succeeded %v after one of two nodes returned", time.Since(start).Round(time.Millisecond))
	mustSet(t, all, "/x", "after")
	mustGet(t, one, "/x", "after")
	revive(stopped[1])
	for _, n := range c.Nodes() {
		n.WaitReady()
	}
	c.WaitEqual(cluster.StartLimit)
}

// expectNoMajority checks that reads and writes fail at their deadline with an
// error that explains why.
func expectNoMajority(t *testing.T, what string, cl *client.Client) {
	t.Helper()
	const deadline = 2 * time.Second
	_, getErr := timed(t, what+": get", deadline, func() (int64, error) {
		f, err := cl.Get(within(t, deadline), "/x")
		return f.Rev, err
	})
	if !errors.Is(getErr, client.ErrNoQuorum) {
		t.Errorf("%s: get: %v; want ErrNoQuorum", what, getErr)
	}
	_, setErr := timed(t, what+": set", deadline, func() (int64, error) {
		return cl.Set(within(t, deadline), "/y", []byte("during"))
	})
	if !errors.Is(setErr, client.ErrNoQuorum) && !errors.Is(setErr, client.ErrUnknownOutcome) {
		t.Errorf("%s: set: %v; want ErrNoQuorum or ErrUnknownOutcome", what, setErr)
	}
	for _, err := range []error{getErr, setErr} {
		if err != nil && !strings.Contains(err.Error(), "majority") {
			t.Errorf("%s: the error %q does not mention the majority", what, err)
		}
	}
}

// timed makes a call and logs its duration. The call must not exceed its deadline
// by more than a busy machine can explain.
func timed(t *testing.T, what string, deadline time.Duration, call func() (int64, error)) (int64, error) {
	t.Helper()
	start := time.Now()
	rev, err := call()
	took := time.Since(start)
	t.Logf("%s: %v after %v", what, err, took.Round(time.Millisecond))
	if took > deadline+30*time.Second {
		t.Errorf("%s: took %v with a deadline of %v", what, took, deadline)
	}
	return rev, err
}
