package boot_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/store"
)

// A node lacks a key's rule, because it is empty or cut off. It says so, and the client keeps trying.
func TestAdviceOfNodeThatIsBehind(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	for empty, warning := range map[bool]string{true: "serves no reads", false: "serves only local reads"} {
		var join string
		o := doozertest.Options{Nodes: 3, Keys: true, Configure: func(cfg *boot.Config) { cfg.Join = join }}
		doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			n := c.Nodes()[2]
			open := func(keyFile string) (*client.Client, error) {
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				return client.Open(ctx, "doozer:?stay=named&ca="+n.Addr()+"&key="+keyFile, client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
			}
			n.Stop()
			db := c.Client()
			_, err := db.Set(t.Context(), "/large", make([]byte, 1<<20))
			check(err)
			file, key, err := keys.NewClient(c.KeyFile(), "web")
			check(err)
			narrow := filepath.Join(t.TempDir(), "web.key")
			check(os.WriteFile(narrow, file, 0o600))
			_, err = db.Set(t.Context(), access.Dir+"/web", fmt.Appendf(nil, "key %s\nread /web\n", key))
			check(err)
			for _, other := range c.Nodes()[:2] {
				c.Slow(doozertest.Link{BitsPerSecond: 500_000}, n, other)
			}
			if empty {
				check(os.RemoveAll(n.Dir()))
				join = c.Leader().Addr()
			}
			n.Restart()
			admin, err := open(c.KeyFile())
			check(err)
			defer admin.Close()
			n.Isolate()

			poll.Until(t, warning, func() bool {
				time.Sleep(time.Second)
				all, _ := admin.Status(t.Context())
				return slices.ContainsFunc(all, func(s client.NodeStatus) bool { return strings.Contains(s.Warning, warning) })
			})
			if _, err := open(narrow); !errors.Is(err, client.ErrNoQuorum) || !strings.Contains(err.Error(), "until it has caught up") {
				t.Errorf("empty: %t; Open = %v, want the reason", empty, err)
			}
			time.AfterFunc(time.Second, c.Heal)
			web, err := open(narrow)
			check(err)
			web.Close()
		})
	}
}

func TestAdviceForFullSessions(t *testing.T) {
	t.Parallel()
	doozertest.Run(t, doozertest.Options{Nodes: 1}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		poll.Retry(t, "the limit is set", func() error {
			_, err := db.Set(t.Context(), store.LimitsFile, []byte("/session 100B\n"))
			return err
		})
		_, err := session.Open(t.Context(), db)
		if !errors.Is(err, client.ErrTooLarge) || !strings.Contains(err.Error(), "never delete all of /session") {
			t.Errorf("Open = %v, want a warning against the deletion", err)
		}
	})
}
