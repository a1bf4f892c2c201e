package etcd_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/doozertest"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// lock calls Lock for the name /m. Other messages stand in for its own: they have the same encodings.
func (e *caller) lock(ctx context.Context, lease int64) error {
	request := &mvccpb.KeyValue{Key: []byte("/m"), CreateRevision: lease}
	return e.conn.Invoke(ctx, "/v3lockpb.Lock/Lock", request, &pb.CompactionResponse{})
}

// startLock calls lock in the background, and returns its result.
func (e *caller) startLock(ctx context.Context, lease int64) <-chan error {
	result := make(chan error, 1)
	go func() { result <- e.lock(ctx, lease) }()
	return result
}

func lockKey(lease int64) string { return fmt.Sprintf("/m/%x", lease) }

func (e *caller) awaitKey(key string) {
	e.Helper()
	poll.Until(e.T, "the key "+key, func() bool { return e.get(key) != nil })
}

// TestFailedLock checks that a call that fails leaves no key, which would get the lock later.
func TestFailedLock(t *testing.T) {
	run(t, doozertest.Options{Nodes: 3, Keys: true}, func(t *testing.T, c *doozertest.Cluster, _ *caller) {
		node := c.Nodes()[0]
		e := dial(t, c, node, tlsOf(t, c.KeyFile(), true))
		other := dial(t, c, c.Nodes()[1], tlsOf(t, c.KeyFile(), true))
		holder := e.grant(1000)
		e.wants("Lock", e.lock(e.ctx, holder), nil)
		e.wants("Lock by its holder", e.lock(e.ctx, holder), nil)

		t.Log("two callers give up without a majority; one tries again at another node")
		gone := e.grant(1000)
		moved := e.grant(1000)
		ctx, giveUp := context.WithCancel(e.ctx)
		for _, lease := range []int64{gone, moved} {
			e.startLock(ctx, lease)
			e.awaitKey(lockKey(lease))
		}
		node.Isolate()
		giveUp()
		time.Sleep(10 * time.Second)
		result := other.startLock(other.ctx, moved)
		time.Sleep(10 * time.Second)
		c.Heal()
		node.WaitReady()
		other.awaitDeletion(lockKey(gone))
		time.Sleep(5 * time.Second)
		e.wants("revoking the holder's lease", other.revoke(holder), nil)
		e.wants("Lock at the other node", <-result, nil)

		t.Log("a caller gives up while its put waits for the disks")
		w, _ := other.withDeadline().watch("/m")
		// Lock reads before it puts. That read must not wait for an earlier write.
		e.awaitDeletion(lockKey(holder))
		synctest.Wait()
		for _, n := range c.Nodes() {
			n.SlowDisk(200 * time.Millisecond)
		}
		ctx, giveUp = context.WithTimeout(e.ctx, 100*time.Millisecond)
		defer giveUp()
		if err := e.lock(ctx, gone); err == nil {
			t.Fatal("a lock has two holders")
		}
		c.Heal()
		other.wantsEvent(w, lockKey(gone))
		other.awaitDeletion(lockKey(gone))

		t.Log("the node of a caller stops")
		result = e.startLock(e.ctx, gone)
		e.awaitKey(lockKey(gone))
		node.Stop()
		e.wants("Lock at a node that stops", <-result, status.Error(codes.Unavailable, ""))
		other.awaitDeletion(lockKey(gone))
	})
}
