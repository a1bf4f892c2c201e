package integration

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
)

// A stream without a node waits for a connection, for a first message, or between two
// attempts. Its timeout is an outage in each of these states.
func TestStreamsTimeOutInOutage(t *testing.T) {
	for _, tt := range []struct {
		name   string
		nodes  int
		outage func(*doozertest.Cluster)
	}{
		{"crash", 1, func(c *doozertest.Cluster) { c.Nodes()[0].Crash() }},
		{"partition", 1, func(c *doozertest.Cluster) { c.CutClients() }},
		{"no majority", 3, func(c *doozertest.Cluster) {
			c.Nodes()[0].Crash()
			c.Nodes()[1].Crash()
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			doozertest.Run(t, doozertest.Options{Nodes: tt.nodes}, func(t *testing.T, c *doozertest.Cluster) {
				db := c.Client()
				w := db.Watcher("/a")
				defer w.Close()
				if err := w.Start(t.Context()); err != nil {
					t.Fatal(err)
				}
				next := func(ctx context.Context) error {
					_, err := w.Next(ctx)
					return err
				}
				log := func(ctx context.Context) (err error) {
					for _, err = range db.Log(ctx, "/a") {
					}
					return err
				}
				timeOut := func(call func(context.Context) error, d time.Duration) error {
					ctx, cancel := context.WithTimeout(t.Context(), d)
					defer cancel()
					return call(ctx)
				}
				tt.outage(c)
				timeOut(next, 20*time.Second) // the watch loses its node
				for d := time.Millisecond; d < 10*time.Second; d *= 2 {
					if err := timeOut(next, d); !client.Unavailable(err) {
						t.Errorf("Next for %v = %v, want an error that is Unavailable", d, err)
					}
					if err := timeOut(log, d); !client.Unavailable(err) {
						t.Errorf("Log for %v = %v, want an error that is Unavailable", d, err)
					}
				}
			})
		})
	}
}

// Over a long link, the node's response to an Await that runs out of time comes too late.
func TestDistantAwaitIsNoOutage(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		c.SlowClients(doozertest.Link{Delay: 150 * time.Millisecond})
		db := c.Client()
		db.Set(t.Context(), "/l/first", nil)
		own, err := db.Set(t.Context(), "/l/second", nil)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err = db.Await(ctx, client.Await{Glob: "/l/*", Before: own, For: time.Minute})
		if !errors.Is(err, context.DeadlineExceeded) || client.Unavailable(err) {
			t.Errorf("Await = %v, want a timeout that is not Unavailable", err)
		}
	})
}
