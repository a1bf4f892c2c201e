package boot

import (
	"fmt"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// TestLeaderNotReached checks that a client that can't reach the leader learns from
// the other nodes who leads, and how far the members are.
func TestLeaderNotReached(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		cfg := c.config("a")
		cfg.Advertise = c.addr() // nothing listens there
		c.startWith("a", cfg)
		c.start("b", "c")
		c.ready()
		poll.Retry(t, "a leads", func() error {
			l := c.nodes["a"].consensus.Leader()
			if l == 1 {
				return nil
			}
			if l != 0 {
				_ = c.nodes[c.nodes["a"].id.Members[l-1]].consensus.TransferLeadership(t.Context()) // until a leads
			}
			return fmt.Errorf("node %d does", l)
		})
		db := c.open(c.nodes["b"].Addr()+","+c.nodes["c"].Addr(), client.WithoutWait())
		poll.Retry(t, "b knows how far a is", func() error {
			list, err := db.Status(t.Context())
			told := func(m client.Member) bool { return m.ID == 1 && m.Match != 0 }
			if len(list) != 3 || list[0].Reachable || !list[1].Reachable || list[1].Leader != 1 || !slices.ContainsFunc(list[1].Members, told) {
				return fmt.Errorf("%+v, %v", list, err)
			}
			return nil
		})
	})
}
