package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestNoMajority stops two of three nodes. Local reads continue. Other requests fail at
// their deadline with an explanation, and succeed when one node is back.
func TestNoMajority(t *testing.T) {
	for name, stop := range map[string]func(*doozertest.Node){"frozen": (*doozertest.Node).Freeze, "killed": (*doozertest.Node).Crash} {
		for _, leaderStays := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, leader stays %v", name, leaderStays), func(t *testing.T) {
				if name != "killed" || !leaderStays {
					need.Slow(t)
				}
				doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
					third := c.Leader()
					if !leaderStays {
						third = others(c, third)[0]
					}
					all := c.Client()
					one := pinned(c, third)
					stopped := others(c, third)
					mustSet(t, all, "/x", "before")
					mustGet(t, one, "/x", "before")
					for _, n := range stopped {
						stop(n)
					}
					for what, cl := range map[string]*client.Client{"a client of the third node": one, "a client of all nodes": all} {
						mustGet(t, cl, "/x", "before", client.Local())
						expectNoMajority(t, what, cl)
					}
					stopped[1].Crash()
					c.Heal()
					if name == "killed" {
						stopped[0].Restart()
					}
					mustGet(t, all, "/x", "before")
					mustSet(t, all, "/x", "after")
					mustGet(t, one, "/x", "after")
					stopped[1].Restart()
					mustGet(t, pinned(c, stopped[1]), "/x", "after")
				})
			})
		}
	}
}

// expectNoMajority checks that reads and writes fail at their deadline with an
// error that explains why.
func expectNoMajority(t *testing.T, what string, cl *client.Client) {
	t.Helper()
	// After that, the client's errors can explain why its requests time out.
	testbed.Eventually(t, testbed.RecoverLimit, what+" learns that the third node has no leader", func() (bool, string) {
		self, err := cl.Self(within(t, testbed.RecoverLimit))
		return err == nil && self.Age > time.Second, fmt.Sprintf("age %v, %v", self.Age, err)
	})
	const deadline = 2 * time.Second
	began := time.Now()
	_, getErr := cl.Get(within(t, deadline), "/x")
	if !errors.Is(getErr, client.ErrNoQuorum) {
		t.Errorf("%s: get: %v; want ErrNoQuorum", what, getErr)
	}
	_, setErr := cl.Set(within(t, deadline), "/y", []byte("during"))
	if !errors.Is(setErr, client.ErrNoQuorum) && !errors.Is(setErr, client.ErrUnknownOutcome) {
		t.Errorf("%s: set: %v; want ErrNoQuorum or ErrUnknownOutcome", what, setErr)
	}
	if took := time.Since(began); took > 2*deadline {
		t.Errorf("%s: two calls with a deadline of %v took %v", what, deadline, took)
	}
	for _, err := range []error{getErr, setErr} {
		if err != nil && !strings.Contains(err.Error(), "majority") {
			t.Errorf("%s: the error %q does not mention the majority", what, err)
		}
	}
}
