package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
)

// writeLargeRevs makes three transactions of four files. Each is too large to wait in
// the buffers of a stream. It returns the paths in order, and the last rev.
func writeLargeRevs(t *testing.T, db *client.Client) (paths []string, rev int64) {
	t.Helper()
	for i := range 3 {
		var txn client.Txn
		for j := range 4 {
			path := fmt.Sprintf("/d/%d/%d", i, j)
			paths = append(paths, path)
			txn.Do = append(txn.Do, client.SetOp(path, make([]byte, mebibyte)))
		}
		var err error
		if rev, err = db.Txn(t.Context(), txn); err != nil {
			t.Fatal(err)
		}
	}
	return paths, rev
}

func TestLogContinuesAfterRestart(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		paths, rev := writeLargeRevs(t, db)
		for _, tt := range []struct {
			name   string
			option client.LogOption
			want   []string
		}{
			{"Last begins inside a rev", client.Last(10), paths[2:]},
			{"To is the rev before the restart", client.To(rev - 2), paths[:4]},
		} {
			var got []string
			for ev, err := range db.Log(t.Context(), "/d/**", tt.option) {
				if err != nil {
					t.Fatalf("%s: %v", tt.name, err)
				}
				got = append(got, ev.Path)
				if len(got) == 1 {
					c.Nodes()[0].Crash()
					c.Nodes()[0].Restart()
				}
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s: log = %v, want %v", tt.name, got, tt.want)
			}
		}
	})
}

func TestSlowConsumerOfLogIsNoOutage(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		writeLargeRevs(t, db)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var last error
		for _, last = range db.Log(ctx, "/d/**") {
			<-ctx.Done()
		}
		if !errors.Is(last, context.DeadlineExceeded) || client.Unavailable(last) {
			t.Errorf("the log ends with %v, want a timeout that is not Unavailable", last)
		}
	})
}
