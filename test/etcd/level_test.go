package etcd

import (
	"testing"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/store"
)

// TestVersionsThroughRaise puts a key at each level. Its version must count on.
func TestVersionsThroughRaise(t *testing.T) {
	o := doozertest.Options{Etcd: true, Configure: func(cfg *boot.Config) { cfg.Level = 2 }}
	doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) {
		cli := connect(t, c, c.Nodes()...)
		first, err := cli.Put(limited(t), "/k", "v")
		check(t, err)
		for version := int64(2); version <= 5; version++ {
			_, err := cli.Put(limited(t), "/k", "v")
			check(t, err)
			if version == 3 || version == 4 {
				_, err := c.Client().WishMembers(limited(t), client.MembersWish{Level: int(version)})
				check(t, err)
			}
			res, err := cli.Get(limited(t), "/k")
			check(t, err)
			if kv := res.Kvs[0]; kv.Version != version || kv.CreateRevision != first.Header.Revision {
				t.Errorf("get /k: %v, want version %d, created at %d", kv, version, first.Header.Revision)
			}
		}
	})
}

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
