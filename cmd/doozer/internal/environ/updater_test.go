package environ

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/doozertest"
)

// Without a key, exec doesn't give its cluster up for another one at the same address.
func TestOpenClusterIsKept(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, cluster *doozertest.Cluster) {
		db := cluster.Client()
		f, err := client.Follow(t.Context(), db, "/env/*")
		if err != nil {
			t.Fatal(err)
		}
		node := cluster.Nodes()[0]
		node.Crash()
		if err := os.RemoveAll(node.Dir()); err != nil {
			t.Fatal(err)
		}
		node.Restart()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := &command{Env: &cli.Env{URI: "host:8046"}}
		if err := c.relay(ctx, f, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("relay has ended with %v", err)
		}
		if err := db.Outage(); !errors.Is(err, client.ErrReplaced) {
			t.Errorf("the client's outage is %v", err)
		}
	})
}
