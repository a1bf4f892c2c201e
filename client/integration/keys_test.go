package integration

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
)

// A client that has lost both its connection and its rights learns that before the
// deadline. Its next call succeeds as soon as the key file is renewed.
func TestKeyIsRenewedWithoutConnection(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		const rule = "/ctl/access/app"
		ctx := t.Context()
		admin := c.Client()
		node := c.Nodes()[0]
		path := filepath.Join(t.TempDir(), "app.key")
		renew := func() {
			file, key, err := keys.NewClient(c.KeyFile(), "app")
			if err != nil {
				t.Fatal(err)
			}
			_, err = admin.Set(ctx, rule, []byte("key "+key+"\nwrite /app/**\n"))
			// The file's time must change, although hardly any real time passes.
			if err := errors.Join(err, os.WriteFile(path, file, 0o600), os.Chtimes(path, time.Now(), time.Now())); err != nil {
				t.Fatal(err)
			}
		}
		renew()
		app, err := client.Open(ctx, "doozer:?ca="+node.Addr()+"&key="+path, client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
		if err != nil {
			t.Fatal(err)
		}
		defer app.Close()
		if _, err := admin.Del(ctx, rule); err != nil {
			t.Fatal(err)
		}
		node.Stop()
		node.Restart()
		node.WaitReady()
		if _, err := app.Get(ctx, "/app/n"); !errors.Is(err, client.ErrDenied) || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("get without a rule = %v; want ErrDenied before the deadline", err)
		}
		renew()
		if _, err := app.Set(ctx, "/app/n", nil); err != nil {
			t.Errorf("set with the renewed key: %v", err)
		}
	})
}
