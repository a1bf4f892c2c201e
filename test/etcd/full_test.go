package etcd

import (
	"testing"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/store"
)

// TestLockInFullStore checks that a new program gets a lease and a lock, but can't add data.
func TestLockInFullStore(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Etcd: true}, func(t *testing.T, c *doozertest.Cluster) {
		_, err := c.Client().Set(limited(t), store.LimitsFile, []byte("/ 1KiB"))
		check(t, err)
		cli := connect(t, c, c.Nodes()...)
		check(t, concurrency.NewMutex(newSession(t, cli), "/lock").Lock(limited(t)))
		if _, err := cli.Put(limited(t), "/data", "1"); err == nil {
			t.Error("a put without a lease succeeded in a full store")
		}
	})
}
