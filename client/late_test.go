package client

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// atFollower returns a quiet client with a client id, whose calls go to node 2.
func (c *fakeCluster) atFollower(t *testing.T, opts ...Option) *Client {
	t.Helper()
	cl := openTarget(t, c.target(1), opts...)
	mustSet(t, cl, "/x", "1")
	time.Sleep(5 * time.Second)
	return cl
}

// hangDisk makes n respond only to pings.
func (n *fakeNode) hangDisk() {
	n.setHook(func(r *doozerpb.Request) fault { return fault{drop: r.GetSelf() == nil} })
}

// countWrites counts the sets that n receives, and gives them the fault f.
func (n *fakeNode) countWrites(f fault) *atomic.Int32 {
	count := new(atomic.Int32)
	n.setHook(func(r *doozerpb.Request) fault {
		if r.GetSet() == nil {
			return fault{}
		}
		count.Add(1)
		return f
	})
	return count
}

// The follower has forwarded the original, so a rejection of the copy proves nothing.
func TestOutcomeIsUnknownAfterCopy(t *testing.T) {
	for _, code := range []doozerpb.Code{doozerpb.Code_READ_ONLY, doozerpb.Code_CLIENT_EXPIRED} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2)
			cl := c.atFollower(t)
			c.nodes[1].hangDisk()
			copies := c.nodes[0].countWrites(fault{refuse: nodeError(code, "no")})
			_, err := cl.Set(t.Context(), "/x", nil)
			if !errors.Is(err, ErrUnknownOutcome) || copies.Load() != 1 {
				t.Errorf("%v for the copy: Set = %v after %d copies, want an unknown outcome after 1", code, err, copies.Load())
			}
		})
	}
}

// The restored store may have given the same client id to another client.
func TestNoCopyCrossesRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.atFollower(t)
		c.nodes[1].lis.freeze()
		c.set(func() { c.epoch++ })
		writes := c.nodes[0].countWrites(fault{})
		_, err := cl.Set(t.Context(), "/x", nil)
		if !errors.Is(err, ErrUnknownOutcome) || writes.Load() != 0 {
			t.Errorf("Set = %v, and the restored store got %d writes; want an unknown outcome and none", err, writes.Load())
		}
	})
}
