package integration

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
)

// TestRevsAtLaggingNode checks that a node accepts a rev that it has yet to apply, but no rev
// that the store has not issued.
func TestRevsAtLaggingNode(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		ctx := t.Context()
		leader := c.Leader()
		others := slices.DeleteFunc(c.Nodes(), func(n *doozertest.Node) bool { return n == leader })
		lagging := others[0]
		fast := leader.Client()
		slow := lagging.Client()
		if _, err := slow.Set(ctx, "/a", nil); err != nil {
			t.Fatal(err)
		}
		const delay = 50 * time.Millisecond
		c.Slow(doozertest.Link{Delay: delay}, leader, lagging)

		put := func(rev int64) error {
			req, _ := http.NewRequestWithContext(ctx, "PUT", lagging.URL()+"/v1/files/a", strings.NewReader("x"))
			req.Header.Set("If-Match", fmt.Sprint(rev))
			res, err := c.HTTPClient().Do(req)
			if err != nil {
				return err
			}
			defer res.Body.Close()
			switch res.StatusCode {
			case http.StatusOK:
				return nil
			case http.StatusPreconditionFailed:
				return client.ErrRevMismatch
			}
			return errors.New(res.Status)
		}
		for name, call := range map[string]func(rev int64) error{
			"put": put,
			"set": func(rev int64) error {
				_, err := slow.Set(ctx, "/a", nil, client.IfRev(rev))
				return err
			},
			"txn": func(rev int64) error {
				_, err := slow.Txn(ctx, client.Txn{If: []client.Cond{client.Exists("/a"), client.Unchanged("/a", rev)}})
				return err
			},
			"await": func(rev int64) error {
				_, err := slow.Await(ctx, client.Await{Glob: "/none", Before: 1, If: []client.Cond{client.Unchanged("/a", rev)}})
				return err
			},
		} {
			for ahead, want := range []error{nil, client.ErrRevMismatch} {
				rev, err := fast.Set(ctx, "/b", nil)
				if err != nil {
					t.Fatal(err)
				}
				if known, err := slow.Rev(ctx, client.Local()); err != nil || known >= rev {
					t.Fatalf("the node is at rev %d, %v; want it to lack rev %d", known, err, rev)
				}
				if err := call(rev + int64(ahead)); !errors.Is(err, want) {
					t.Errorf("%s with a rev %d above the store's: %v, want %v", name, ahead, err, want)
				}
			}
		}

		// Only such revs cost another round trip.
		for name, cond := range map[string]func(int64) client.WriteOption{
			"an applied rev": client.IfRev,
			"any rev":        func(int64) client.WriteOption { return client.IfExists() },
		} {
			rev, err := slow.Set(ctx, "/a", nil)
			if err != nil {
				t.Fatal(err)
			}
			start := time.Now()
			_, err = slow.Set(ctx, "/a", nil, cond(rev))
			if trips := time.Since(start) / (2 * delay); err != nil || trips != 1 {
				t.Errorf("set with %s: %v after %d round trips to the leader, want 1", name, err, trips)
			}
		}
	})
}
