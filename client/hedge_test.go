package client

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/testutil/poll"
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

func TestTimeOfCopy(t *testing.T) {
	const ms = time.Millisecond
	dropWrites := func(n *fakeNode) { n.countWrites(fault{drop: true}) }
	for _, tt := range []struct {
		name    string
		inject  func(*fakeNode)
		size    int
		timeout time.Duration
		want    time.Duration
	}{
		{"behind", (*fakeNode).hangDisk, 1, time.Minute, 600 * ms},
		{"short timeout", (*fakeNode).hangDisk, 1, 800 * ms, 300 * ms},
		{"large", (*fakeNode).hangDisk, 100 << 10, time.Minute, 3400 * ms},
		{"reads are in time", dropWrites, 1, time.Minute, 3400 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2)
			cl := c.atFollower(t, WithTimeout(tt.timeout+2*time.Second))
			tt.inject(c.nodes[1])
			copies := c.nodes[0].countWrites(fault{})
			ctx, cancel := context.WithTimeout(t.Context(), tt.timeout)
			defer cancel()
			began := time.Now()
			_, err := cl.Set(ctx, "/x", make([]byte, tt.size))
			if took := time.Since(began); err != nil || took < tt.want || took > tt.want+300*ms || copies.Load() != 1 {
				t.Errorf("%s: Set = %v after %v and %d copies, want success after %v and 1", tt.name, err, took, copies.Load(), tt.want)
			}
		})
	}
}

// The calls of a busy client follow the leader, and share one probe of the former one.
func TestCopiesFollowTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls = 100
		c := newCluster(t, 3)
		cl := c.atLeader(t)
		var probes atomic.Int32
		c.nodes[0].setHook(func(r *doozerpb.Request) fault {
			if r.GetRev() != nil {
				probes.Add(1)
			}
			return fault{drop: r.GetSelf() == nil}
		})
		results := make(chan error)
		for range calls {
			go func() {
				_, err := cl.Set(t.Context(), "/x", nil)
				results <- err
			}()
		}
		synctest.Sleep(time.Second)
		if got := probes.Load(); got != 0 {
			t.Errorf("%d probes although there is no other link, want none", got)
		}

		copies := c.nodes[1].countWrites(fault{drop: true})
		c.set(func() { c.leader = 2 })
		synctest.Sleep(2 * time.Second)
		if copies.Load() != calls || probes.Load() != 1 {
			t.Errorf("%d copies after %d probes, want %d after 1", copies.Load(), probes.Load(), calls)
		}

		c.set(func() { c.leader = 3 })
		for range calls {
			if err := <-results; err != nil {
				t.Errorf("Set = %v, want success at the third leader", err)
			}
		}
	})
}

// On a thin link, another attempt would have to wait for the bytes of the copy.
func TestCopyOutlivesOriginal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.atFollower(t)
		c.nodes[1].hangDisk()
		var writes atomic.Int32
		c.nodes[0].setHook(func(r *doozerpb.Request) fault {
			if r.GetSet() != nil && writes.Add(1) == 1 {
				c.nodes[1].kill()
				time.Sleep(100 * time.Millisecond)
			}
			return fault{}
		})
		rev := mustSet(t, cl, "/x", "2")
		if f, err := cl.Get(t.Context(), "/x"); err != nil || f.Rev != rev || writes.Load() != 1 {
			t.Errorf("Get = %+v, %v after %d writes at the leader, want rev %d after 1", f, err, writes.Load(), rev)
		}
	})
}

// A link that takes no new calls can still be probed, so a healthy node gets its time.
func TestNoCopyFromDrainingLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.atFollower(t, WithTimeout(2*time.Second)) // it keeps node 2 for local reads
		c.nodes[0].countWrites(fault{drop: true})
		copies := c.nodes[2].countWrites(fault{})
		c.set(func() { c.leader = 3 })
		if _, err := cl.Set(t.Context(), "/x", nil); !errors.Is(err, ErrUnknownOutcome) || copies.Load() != 0 {
			t.Errorf("Set = %v after %d copies, want an unknown outcome and none", err, copies.Load())
		}
		if n := c.nodeOf(t, cl); n.id != 3 {
			t.Errorf("calls go to node %d, want 3", n.id)
		}
	})
}

// An Await is slow on purpose. It gets a copy only after other calls have moved.
func TestAwaitFollowsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.atFollower(t)
		c.nodes[1].hangDisk()
		result := make(chan error, 1)
		go func() {
			_, err := cl.Await(t.Context(), Await{Glob: "/q/*", Before: 1, For: time.Minute})
			result <- err
		}()
		synctest.Sleep(10 * time.Second)
		if got := c.nodes[0].dos.Load(); got != 0 {
			t.Errorf("%d streams to the leader, want none", got)
		}
		began := time.Now()
		mustSet(t, cl, "/x", "2")
		if err := <-result; err != nil || time.Since(began) > time.Second {
			t.Errorf("Await = %v after %v, want success within 1s", err, time.Since(began))
		}
	})
}

// Local reads need no leader, however many and late they are.
func TestLocalReadsGetNoCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.atFollower(t)
		c.nodes[1].hangDisk()
		_, err := cl.Get(t.Context(), "/x", Local())
		if streams := c.nodes[0].dos.Load(); !errors.Is(err, context.DeadlineExceeded) || streams != 0 {
			t.Errorf("Get = %v with %d streams to the leader, want a timeout and none", err, streams)
		}
	})
}

// A dial that hangs must not keep the client from leaving a node that fails meanwhile.
func TestFailoverDuringDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.atFollower(t)
		c.nodes[0].lis.freeze()
		cl.router.DemandLeader(time.Now())
		synctest.Wait()
		c.nodes[1].stopping.Store(true)
		began := time.Now()
		poll.Until(t, "calls go to node 3", func() bool { return c.nodeOf(t, cl).id == 3 })
		if took := time.Since(began); took >= pipe.MaxSilence/4 {
			t.Errorf("the client left after %v, want at once", took)
		}
	})
}
