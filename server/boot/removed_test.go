package boot

import (
	"errors"
	"testing"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/members"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/ctl"
)

// TestRemovedNodeStaysOut checks that neither the files of a removed node nor a late
// report of its address bring it back.
func TestRemovedNodeStaysOut(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.startImpatient("a", "b", "c")
		a := c.nodes["a"]
		c.startWith("d", c.joining("d", "d", a.Addr()))
		c.role("a", 4, ctl.Standby)

		withoutD := consensus.Members{Voters: []uint64{1, 2, 3}}
		if s := members.Next(newController(a.member, &a.cfg).view(0, withoutD, true)); len(s.Change.Add) > 0 {
			t.Errorf("the step for the files of a removed node is %q", s.Reason)
		}

		if err := c.wish("a", &doozerpb.WishRequest{Wish: &doozerpb.WishRequest_Remove{Remove: "d"}}); err != nil {
			t.Fatal(err)
		}
		c.role("a", 4, "")
		forgotten := func() error {
			if len(a.roster.Find("d")) > 0 {
				return errors.New("d is in the roster")
			}
			return nil
		}
		poll.Retry(t, "a forgets d", forgotten)
		a.updatePeer(4, "d", c.addr())
		poll.Retry(t, "a forgets d again", forgotten)
	})
}
