package boot

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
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
			_, err := db.Set(ctx, store.MaxClientsFile, []byte(bad))
			if !errors.Is(err, client.ErrBadRequest) || !strings.Contains(err.Error(), "from 10 to 500000") {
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

// TestFullStore fills a directory and then the whole store of a new cluster. All
// nodes must reject new data, and still accept rewrites, deletions and heartbeats.
func TestFullStore(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		a := c.nodes["a"]
		ctx := t.Context()
		db := c.open(a.Addr())
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Error(err)
			}
		}
		full := func(path, want string) {
			t.Helper()
			if _, err := db.Set(ctx, path, []byte("new")); !errors.Is(err, client.ErrTooLarge) || !strings.Contains(err.Error(), want) {
				t.Errorf("set %s: %v, want %q", path, err, want)
			}
		}
		must(db.Set(ctx, "/team/a", []byte("1")))
		must(db.Set(ctx, "/team/b", []byte("1")))
		s, err := session.Open(ctx, db, session.TTL(session.MinTTL))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		held, err := lock.Acquire(ctx, s, "x")
		if err != nil {
			t.Fatal(err)
		}
		must(db.Set(ctx, store.LimitsFile, []byte("/team 2KiB\n")))
		full("/team/c", "directory /team is full: it has 2.0 KiB, its limit is 2.0 KiB")
		poll.Retry(t, "the use of the limit is published", func() error {
			f, err := db.Get(ctx, "/ctl/cluster/usage")
			if err == nil && !strings.Contains(string(f.Value), "\n/team 100% of 2.0 KiB\n") {
				err = fmt.Errorf("it is %q", f.Value)
			}
			return err
		})
		must(db.Set(ctx, "/other", []byte("1")))
		must(db.Set(ctx, store.LimitsFile, []byte("/ 1KiB\n")))
		full("/other2", "the store is full")
		must(db.Set(ctx, "/other", []byte("2")))
		must(db.Del(ctx, "/other"))
		heartbeats := 0
		for f, err := range db.Watch(ctx, "/session/"+s.ID()) {
			heartbeats++
			if err != nil || heartbeats == 2 {
				must(f, err)
				break
			}
		}
		if err := held.Release(ctx); err != nil {
			t.Errorf("the release of a lock in a full store: %v", err)
		}
		if _, err := db.Set(ctx, store.LimitsFile, []byte("/ lots\n")); !errors.Is(err, client.ErrBadRequest) ||
			!strings.Contains(err.Error(), `"lots" is not a size`) {
			t.Errorf("an invalid limit: %v", err)
		}
		warned := 0
		nodes, err := db.Status(ctx)
		for _, n := range nodes {
			if strings.Contains(n.Warning, "the store uses") {
				warned++
			}
		}
		if err != nil || warned != 1 {
			t.Errorf("%d nodes warn, want only the leader: %v", warned, err)
		}
		families, err := a.metrics.Registry().Gather()
		if err != nil || !strings.Contains(fmt.Sprint(families), "doozer_directory_limit_bytes") {
			t.Errorf("the metrics lack the limits: %v", err)
		}
		must(db.Del(ctx, store.LimitsFile))
		must(db.Set(ctx, "/team/c", []byte("1")))
	})
}
