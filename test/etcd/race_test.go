package etcd

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// race is one round of TestRaces. Its keys have a prefix and a lease of their own.
type race struct {
	ctx    context.Context
	prefix string
	lease  clientv3.LeaseID
}

// Some requests depend on a range or a lease having no new key. Puts at all ports race against
// them.
func TestRaces(t *testing.T) {
	rounds := 20
	if need.AtLeast(need.Long) {
		rounds = 500
	}
	for name, request := range map[string]func(race, *clientv3.Client) error{
		"range compare": race.compareRange,
		"range delete":  race.deleteRange,
		"revocation":    race.revoke,
	} {
		t.Run(name, func(t *testing.T) {
			doozertest.Run(t, threeNodes, func(t *testing.T, c *doozertest.Cluster) {
				var clients []*clientv3.Client
				for _, n := range c.Nodes() {
					clients = append(clients, connect(t, c, n))
				}
				for n := range rounds {
					ctx := limited(t)
					cli := clients[n%len(clients)]
					lease, err := cli.Grant(ctx, 3600)
					check(t, err)
					r := race{ctx, fmt.Sprintf("/%d/", n), lease.ID}
					check(t, r.put(cli, "first"))
					var g errgroup.Group
					g.Go(func() error { return request(r, cli) })
					for i, cli := range clients {
						g.Go(func() error { return errors.Join(r.put(cli, fmt.Sprint("a", i)), r.put(cli, fmt.Sprint("b", i))) })
					}
					check(t, g.Wait())
					if name == "revocation" {
						check(t, r.expect(cli, 0, 0))
					}
				}
			})
		})
	}
}

func (r race) put(cli *clientv3.Client, name string) error {
	_, err := cli.Put(r.ctx, r.prefix+name, "", clientv3.WithLease(r.lease))
	if errors.Is(err, rpctypes.ErrLeaseNotFound) {
		return nil
	}
	return err
}

// expect returns an error unless the range has n keys at a revision.
func (r race) expect(cli *clientv3.Client, rev, n int64) error {
	res, err := cli.Get(r.ctx, r.prefix, clientv3.WithPrefix(), clientv3.WithRev(rev))
	if err == nil && res.Count != n {
		err = fmt.Errorf("revision %d has %v, want %d keys", rev, res.Kvs, n)
	}
	return err
}

// compareRange tests whether any second put has arrived, and writes in both branches.
func (r race) compareRange(cli *clientv3.Client) error {
	second := r.prefix + "b"
	put := clientv3.OpPut("/outside", "")
	res, err := cli.Txn(r.ctx).If(clientv3.Compare(clientv3.Version(second).WithPrefix(), "=", 0)).Then(put).Else(put).Commit()
	if err != nil {
		return err
	}
	list, err := cli.Get(r.ctx, second, clientv3.WithPrefix(), clientv3.WithRev(res.Header.Revision))
	if err == nil && res.Succeeded != (list.Count == 0) {
		err = fmt.Errorf("the compare was %v, but revision %d has %v", res.Succeeded, res.Header.Revision, list.Kvs)
	}
	return err
}

func (r race) deleteRange(cli *clientv3.Client) error {
	res, err := cli.Delete(r.ctx, r.prefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	return errors.Join(r.expect(cli, res.Header.Revision-1, res.Deleted), r.expect(cli, res.Header.Revision, 0))
}

// revoke also checks that the keys go at one revision.
func (r race) revoke(cli *clientv3.Client) error {
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	res, err := cli.Revoke(ctx, r.lease)
	if err != nil {
		return err
	}
	deletions := <-cli.Watch(ctx, r.prefix, clientv3.WithPrefix(), clientv3.WithRev(1), clientv3.WithFilterPut())
	if len(deletions.Events) == 0 {
		return fmt.Errorf("the watch has no deletion: %v", deletions.Err())
	}
	return errors.Join(r.expect(cli, res.Header.Revision, 0), r.expect(cli, deletions.Events[0].Kv.ModRevision, 0))
}
