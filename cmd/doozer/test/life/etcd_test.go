package life

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

const (
	// leaseTTL is the default TTL of a session, and gets the same promise.
	leaseTTL = 15 * time.Second
	// etcdTimeout is the time after which the program tries another node.
	etcdTimeout = 2 * time.Second
	leasedKey   = "/legacy/leader"
)

var errLeaseLost = errors.New("the lease is lost")

// keepLease is a program for etcd. It keeps one key alive with a lease, until ctx is done.
// Then it leaves the lease to expire.
func (w *world) keepLease(ctx context.Context) error {
	k, err := keys.Open(w.key("legacy"), w.logger("legacy"))
	if err != nil {
		return err
	}
	nodes := w.site.nodes()
	var lease int64
	for i := 0; sleep.For(ctx, 100*time.Millisecond) == nil; i++ {
		conn, err := grpc.NewClient("passthrough:///"+nodes[i%len(nodes)].EtcdAddr(),
			grpc.WithTransportCredentials(k.Dial()), grpc.WithContextDialer(w.site.dial))
		if err != nil {
			return err
		}
		if lease == 0 {
			lease, err = grantLease(ctx, conn)
		}
		if err == nil {
			err = renewLease(ctx, conn, lease)
		}
		conn.Close()
		if errors.Is(err, errLeaseLost) || ctx.Err() != nil {
			return err
		}
		w.okAt(nodes[i%len(nodes)], "the etcd program", err)
	}
	return ctx.Err()
}

func grantLease(ctx context.Context, conn *grpc.ClientConn) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, leaseTTL)
	defer cancel()
	granted, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: int64(leaseTTL.Seconds())})
	if err != nil {
		return 0, err
	}
	if _, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(leasedKey), Lease: granted.ID}); err != nil {
		return 0, err
	}
	return granted.ID, nil
}

// renewLease sends keep-alives to one node until that fails. Now and then it reads the key.
func renewLease(ctx context.Context, conn *grpc.ClientConn, lease int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(etcdTimeout, cancel)
	defer silence.Stop()
	stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	for beat := 0; ; beat++ {
		if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: lease}); err != nil {
			return err
		}
		renewed, err := stream.Recv()
		if err != nil {
			return err
		}
		if renewed.TTL <= 0 {
			return errLeaseLost
		}
		if beat%60 == 0 {
			found, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(leasedKey)})
			if err != nil {
				return err
			}
			if len(found.Kvs) != 1 || found.Kvs[0].Lease != lease {
				return fmt.Errorf("%w: its key is %v", errLeaseLost, found.Kvs)
			}
		}
		silence.Reset(leaseTTL/3 + etcdTimeout)
		if err := sleep.For(ctx, leaseTTL/3); err != nil {
			return err
		}
	}
}
