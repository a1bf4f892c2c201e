package election_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

func TestOutageEndsOneTerm(t *testing.T) {
	need.Tier(t, need.Long)
	t.Run("hung disk", func(t *testing.T) { checkOutages(t, (*doozertest.Node).HangDisk) })
	t.Run("frozen node", func(t *testing.T) { checkOutages(t, (*doozertest.Node).Freeze) })
}

// checkOutages causes outages of up to three TTLs. The elections have one or two candidates, whose
// heartbeats are due at different times.
func checkOutages(t *testing.T, begin func(*doozertest.Node)) {
	const step = 230 * time.Millisecond
	doozertest.Run(t, doozertest.Options{Nodes: 1}, func(t *testing.T, c *doozertest.Cluster) {
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		node, db := c.Leader(), c.Client()
		var elections [6]struct{ leaders, ended atomic.Int64 }
		for candidate := range 10 {
			i := candidate % len(elections)
			s, err := session.Open(ctx, db)
			if err != nil {
				t.Fatal(err)
			}
			wg.Go(func() {
				defer s.Close()
				Run(ctx, s, fmt.Sprint(i), "me", func(ctx context.Context, _ *Leadership) error {
					elections[i].leaders.Add(1)
					<-ctx.Done()
					elections[i].leaders.Add(-1)
					elections[i].ended.Add(1)
					return nil
				})
			})
			synctest.Sleep(interval(s) / 10)
		}
		for length := time.Duration(0); length <= 3*session.DefaultTTL; length += step {
			begin(node)
			synctest.Sleep(length)
			c.Heal()
			node.SlowDisk(20 * time.Millisecond)
			synctest.Sleep(session.DefaultTTL)
			for i := range elections {
				leaders, ended := elections[i].leaders.Load(), elections[i].ended.Swap(0)
				if leaders != 1 || ended > 1 {
					t.Errorf("outage of %v: election %d has %d leaders, and %d terms have ended", length, i, leaders, ended)
				}
			}
		}
	})
}
