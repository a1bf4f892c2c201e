package boot

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/store"
)

// TestMaxClients changes the limit of the table of clients, and fills the table.
func TestMaxClients(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		ctx := t.Context()
		db := c.open(c.nodes["a"].Addr())
		await := func(limit, clients, warnings int) {
			t.Helper()
			poll.Retry(t, "all nodes have the limit", func() error {
				warned := 0
				for _, n := range c.nodes {
					metrics := map[string]float64{}
					families, err := n.metrics.Registry().Gather()
					for _, f := range families {
						metrics[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue()
					}
					if l, used := metrics["doozer_clients_limit"], metrics["doozer_clients"]; err != nil || int(l) != limit || int(used) != clients {
						return fmt.Errorf("node %s has %v of %v clients, want %d of %d: %v", n.Name(), used, l, clients, limit, err)
					}
					warned += strings.Count(n.warnings(), store.MaxClientsFile)
				}
				if warned != warnings {
					return fmt.Errorf("%d nodes warn, want %d", warned, warnings)
				}
				return nil
			})
		}
		set := func(value string) {
			t.Helper()
			if _, err := db.Set(ctx, store.MaxClientsFile, []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
		set("200000\n")
		await(200_000, 1, 0)
		for _, bad := range []string{"", "many", "10,000", "-1", "9", "500001"} {
			if _, err := db.Set(ctx, store.MaxClientsFile, []byte(bad)); !errors.Is(err, client.ErrBadRequest) || !strings.Contains(err.Error(), "from 10 to 500000") {
				t.Errorf("limit %q: %v", bad, err)
			}
		}
		for range 11 {
			if err := c.nodes["b"].propose(&store.Command{Kind: store.Register}); err != nil {
				t.Fatal(err)
			}
		}
		await(200_000, 12, 0)
		set("10")
		await(10, 10, 1)
		if _, err := db.Del(ctx, store.MaxClientsFile); err != nil {
			t.Fatal(err)
		}
		await(store.DefaultMaxClients, 10, 0)
	})
}
