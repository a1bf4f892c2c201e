package integration

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/server/boot"
)

// A program with only the documented rights deletes what a dead one with the same rights has left
// behind. Its search is not logged as a refusal.
func TestSweepWithFewRights(t *testing.T) {
	create := func(format, value string) func(*testing.T, *session.Session, int) string {
		return func(t *testing.T, s *session.Session, n int) string {
			f, err := owned.Create(t.Context(), s, strings.ReplaceAll(format, "%d", fmt.Sprint(n)), []byte(value))
			must(t, err)
			return f.Path
		}
	}
	for _, tc := range []struct {
		rule string
		// use creates a file for program n, and returns its path.
		use func(t *testing.T, s *session.Session, n int) string
	}{
		{"session\nwrite /barrier/**", create("/barrier/round%d", `{"v":1,"count":2}`)},
		{"session\nwrite /flag-seen/web/*", create("/flag-seen/web", `{"v":1,"who":"a","rev":1}`)},
	} {
		t.Run(tc.rule, func(t *testing.T) {
			var log output.Buffer
			o := doozertest.Options{Keys: true, Configure: func(c *boot.Config) {
				c.Logger = slog.New(slog.NewTextHandler(&log, nil))
				c.NoSweep = true
			}}
			doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) {
				admin := c.Client()
				key := addIdentity(t, c, tc.rule)
				dead, deadSession := startOwner(t, c, key)
				leftover := tc.use(t, deadSession, 1)
				dead.Close()
				_, live := startOwner(t, c, key)
				kept := tc.use(t, live, 2)

				const sweeps = 5 * time.Minute
				synctest.Sleep(sweeps)
				if _, err := admin.Get(t.Context(), leftover); err == nil {
					t.Errorf("%s still exists", leftover)
				}
				_, err := admin.Get(t.Context(), kept)
				must(t, err)
				if strings.Contains(log.String(), "refused") {
					t.Errorf("the node has logged a refusal:\n%s", &log)
				}
			})
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// addIdentity adds a rule, and returns its key file.
func addIdentity(t *testing.T, c *doozertest.Cluster, rule string) string {
	file, key, err := keys.NewClient(c.KeyFile(), "app")
	must(t, err)
	_, err = c.Client().Set(t.Context(), "/ctl/access/app", []byte("key "+key+"\n"+rule+"\n"))
	must(t, err)
	path := filepath.Join(t.TempDir(), "app.key")
	must(t, os.WriteFile(path, file, 0o600))
	return path
}

func startOwner(t *testing.T, c *doozertest.Cluster, key string) (*client.Client, *session.Session) {
	db, err := client.Open(t.Context(), key, client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
	must(t, err)
	s, err := session.Open(t.Context(), db, session.Anonymous())
	must(t, err)
	t.Cleanup(func() {
		s.Close()
		db.Close()
	})
	return db, s
}
