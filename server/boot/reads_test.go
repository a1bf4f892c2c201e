package boot_test

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestGetTakesOneRoundTrip gets a file at the leader, at each follower and at a standby.
func TestGetTakesOneRoundTrip(t *testing.T) {
	need.Slow(t)
	const roundTrip = 60 * time.Millisecond
	for _, voters := range []int{3, 5} {
		t.Run(fmt.Sprint(voters, " voters"), func(t *testing.T) {
			doozertest.Run(t, doozertest.Options{Nodes: voters}, func(t *testing.T, c *doozertest.Cluster) {
				c.Join("standby")
				if _, err := c.Client().Set(t.Context(), "/x", nil); err != nil {
					t.Fatal(err)
				}
				nodes := c.Nodes()
				for i, a := range nodes {
					for _, b := range nodes[:i] {
						c.Slow(doozertest.Link{Delay: roundTrip / 2}, a, b)
					}
				}
				for _, n := range nodes {
					took := slowestGet(t, c, n)
					t.Logf("%s (leader: %v): %v", n.Name(), n == c.Leader(), took)
					if took < roundTrip || took > roundTrip+roundTrip/10 {
						t.Errorf("a get at %s took %v, want %v", n.Name(), took, roundTrip)
					}
				}
			})
		})
	}
}

// slowestGet returns the longest time of ten gets at n.
func slowestGet(t *testing.T, c *doozertest.Cluster, n *doozertest.Node) (slowest time.Duration) {
	db, err := client.Open(t.Context(), "doozer:?stay=named&ca="+n.Addr(), client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Rev(t.Context()); err != nil { // connects
		t.Fatal(err)
	}
	for range 10 {
		began := time.Now()
		if _, err := db.Get(t.Context(), "/x"); err != nil {
			t.Fatal(err)
		}
		slowest = max(slowest, time.Since(began))
	}
	return slowest
}
