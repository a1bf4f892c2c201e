package client

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// leftovers returns the stacks of goroutines that a client started.
func leftovers() string {
	buf := make([]byte, 1<<20)
	buf = buf[:runtime.Stack(buf, true)]
	var left []string
	for g := range strings.SplitSeq(string(buf), "\n\n") {
		for _, owner := range []string{"pipe.(*Pipe).", "route.(*Router).", "client.(*watchSet)."} {
			if strings.Contains(g, owner) {
				left = append(left, g)
				break
			}
		}
	}
	return strings.Join(left, "\n\n")
}

func TestOpenNamesEveryAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead, other := network.Free(), network.Free()
		_, err := Open(t.Context(), dead+","+other, onFakeNet())
		if !errors.Is(err, ErrUnreachable) {
			t.Fatalf("open = %v", err)
		}
		for _, part := range []string{dead, other, "refused"} {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("%q does not name %s", err, part)
			}
		}
		if left := leftovers(); left != "" {
			t.Error(left)
		}
	})
}

func TestOpenWithoutWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := openTarget(t, network.Free(), WithoutWait(), WithTimeout(50*time.Millisecond))
		_, err := cl.Get(t.Context(), "/x")
		if !isAll(err, ErrUnreachable, context.DeadlineExceeded) || errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("get = %v", err)
		}
		if _, err := cl.Set(t.Context(), "/x", nil); !errors.Is(err, ErrUnreachable) || errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("set = %v", err)
		}
	})
}

func TestOpenPassesABlackhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		c.nodes[0].lis.freeze()
		c.set(func() { c.leader = 2 })
		start := time.Now()
		cl := c.open(t)
		mustSet(t, cl, "/x", "1")
		if d := time.Since(start); d > time.Second {
			t.Errorf("a silent node delayed the call by %v", d)
		}
	})
}

func TestLearnsMembersAndOutlivesItsTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := openTarget(t, c.target(0))
		poll.Until(t, "the members are known", func() bool { return len(cl.router.Nodes.Addresses()) == 3 })
		c.set(func() { c.leader = 3 })
		c.nodes[0].kill()
		mustSet(t, cl, "/x", "1")
		poll.Until(t, "calls go to the leader", func() bool {
			s, err := cl.Self(t.Context())
			return err == nil && s.Node == 3
		})
	})
}

func TestFollowsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.open(t)
		for round := range 6 {
			want := uint64(round%3 + 1)
			c.set(func() { c.leader = want })
			poll.Until(t, "calls go to the leader", func() bool {
				mustSet(t, cl, "/x", "1")
				s, err := cl.Self(t.Context())
				return err == nil && s.Node == want
			})
		}
		for key, n := range c.applied {
			if n != 1 {
				t.Errorf("write %v was applied %d times", key, n)
			}
		}
	})
}

// When other calls move to the leader, local reads stay on their node. When that
// node dies, local reads move to another node.
func TestLocalReadsOutliveTheirNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.set(func() { c.leader = 3 })
		cl := openTarget(t, c.target(0))
		poll.Until(t, "calls go to the leader", func() bool {
			s, err := cl.Self(t.Context())
			return err == nil && s.Node == 3 && cl.router.Choose(true) != cl.router.Choose(false)
		})
		rev := mustSet(t, cl, "/x", "1")
		synctest.Wait() // the client has read the members
		before := c.nodes[0].calls.Load()
		if f, err := cl.Get(t.Context(), "/x", Local()); err != nil || f.Rev != rev {
			t.Fatalf("get = %+v, %v", f, err)
		}
		if c.nodes[0].calls.Load() != before+1 {
			t.Error("a local read went to the leader")
		}
		c.nodes[0].kill()
		for range 3 {
			if f, err := cl.Get(t.Context(), "/x", Local()); err != nil || f.Rev != rev {
				t.Errorf("get = %+v, %v", f, err)
			}
		}
	})
}

func TestGoingAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		cl := c.open(t)
		poll.Until(t, "at the leader", func() bool { s, err := cl.Self(t.Context()); return err == nil && s.Node == 1 })
		c.nodes[0].stopping.Store(true)
		poll.Until(t, "calls go elsewhere", func() bool {
			mustSet(t, cl, "/x", "1")
			s, err := cl.Self(t.Context())
			return err == nil && s.Node != 1
		})
	})
}

func TestCloseEndsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		entered := make(chan struct{}, 10)
		c.nodes[0].setHook(func(r *doozerpb.Request) fault {
			if r.GetGet() != nil || r.GetSet() != nil {
				entered <- struct{}{}
				return fault{drop: true}
			}
			return fault{}
		})
		errs := make(chan error, 3)
		go func() { _, err := cl.Get(context.Background(), "/x"); errs <- err }()
		go func() { _, err := cl.Set(context.Background(), "/x", nil); errs <- err }()
		go func() {
			for _, err := range cl.Watch(context.Background(), "/**") {
				errs <- err
			}
		}()
		<-entered
		<-entered
		cl.Close()
		for range 3 {
			if err := <-errs; !errors.Is(err, ErrClosed) {
				t.Errorf("a call returned %v", err)
			}
		}
		if err := cl.Close(); err != nil {
			t.Error(err)
		}
		if _, err := cl.Get(context.Background(), "/x"); !errors.Is(err, ErrClosed) {
			t.Errorf("get after close = %v", err)
		}
		if _, err := cl.Status(context.Background()); !errors.Is(err, ErrClosed) {
			t.Errorf("status after close = %v", err)
		}
	})
}

func TestWrongClusterIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newCluster(t, 1), newCluster(t, 1)
		b.set(func() { b.id = []byte("another cluster!") })
		cl := openTarget(t, a.target())
		mustSet(t, cl, "/x", "1")
		synctest.Wait() // the client has read the members and won't read them again soon
		cl.router.Nodes.SetMembers(map[uint64]string{2: b.nodes[0].addr()})
		a.nodes[0].kill()
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err := cl.Get(ctx, "/x")
		if !isAll(err, ErrUnreachable, ErrWrongCluster, context.DeadlineExceeded) {
			t.Errorf("get = %v", err)
		}
	})
}

// While the router keeps trying dead nodes, Status reports why each of them can't
// be reached. The router's own activity does not affect these reasons.
func TestStatusTellsTheReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		dead := network.Free()
		for i := range 200 {
			target := dead + "," + network.Free()
			want := 2
			if i%2 == 0 {
				target += "," + c.target()
			}
			cl := openTarget(t, target, WithoutWait())
			list, err := cl.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, s := range list {
				if s.Reachable {
					continue
				}
				want--
				if !errors.Is(s.Err, ErrUnreachable) || !strings.Contains(s.Err.Error(), "connection refused") {
					t.Fatalf("round %d: %s: %v", i, s.Addr, s.Err)
				}
			}
			if want != 0 {
				t.Fatalf("round %d: %d nodes too few: %+v", i, want, list)
			}
			cl.Close()
		}
	})
}

func TestPagesAtOneRev(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.open(t)
		for i := range 35 {
			c.write(&doozerpb.Op{Path: fmt.Sprintf("/d/%02d", i), Value: []byte("v")})
		}
		var once sync.Once
		for _, n := range c.nodes {
			n.setHook(func(r *doozerpb.Request) fault {
				if r.GetList().GetAfter() != "" {
					// The result must not include a change between two pages, and
					// the loss of the node must not affect it.
					cut := false
					once.Do(func() { c.write(&doozerpb.Op{Path: "/d/999", Value: nil}); cut = true })
					return fault{cutAfter: cut}
				}
				return fault{}
			})
		}
		var got []string
		for f, err := range cl.Walk(t.Context(), "/d/**") {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, f.Path)
		}
		if len(got) != 35 || got[34] != "/d/34" {
			t.Errorf("walk = %v", got)
		}
		if list, err := cl.List(t.Context(), "/d"); err != nil || len(list) != 36 {
			t.Errorf("list = %d entries, %v", len(list), err)
		}
	})
}

func TestLogGoesOnAfterALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.open(t)
		for i := range 10 {
			c.write(&doozerpb.Op{Path: fmt.Sprintf("/d/%d", i)}, &doozerpb.Op{Path: fmt.Sprintf("/e/%d", i)})
		}
		for _, n := range c.nodes {
			n.cutWatches(errCut)
		}
		var got []string
		for ev, err := range cl.Log(t.Context(), "/**", Last(9)) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, ev.Path)
		}
		if want := "/e/5 /d/6 /e/6 /d/7 /e/7 /d/8 /e/8 /d/9 /e/9"; strings.Join(got, " ") != want {
			t.Errorf("log = %v", got)
		}
	})
}

// If changes are made while a Log moves to another stream, Last still limits the
// number of events.
func TestLastAfterALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.open(t)
		for i := range 10 {
			c.write(&doozerpb.Op{Path: fmt.Sprintf("/d/%d", i)})
		}
		for _, n := range c.nodes {
			n.cutWatches(errCut)
		}
		var got []string
		for ev, err := range cl.Log(t.Context(), "/d/*", Last(4)) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, ev.Path)
			if len(got) == 1 {
				c.write(&doozerpb.Op{Path: "/d/new"})
			}
		}
		if want := "/d/6 /d/7 /d/8 /d/9"; strings.Join(got, " ") != want {
			t.Errorf("log = %v, want %s", got, want)
		}
	})
}

// A restore gives all changes new revs, so a Log can't find its position again.
func TestLogAcrossRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		for i := range 4 {
			c.write(&doozerpb.Op{Path: fmt.Sprintf("/d/%d", i)})
		}
		c.nodes[0].cutWatches(errCut)
		var last error
		for _, last = range cl.Log(t.Context(), "/d/*") {
			c.set(func() { c.epoch = 2 })
		}
		if !errors.Is(last, ErrTooLate) {
			t.Errorf("the log ends with %v, want %v", last, ErrTooLate)
		}
	})
}

func TestEpochChangeDropsTheID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		mustSet(t, cl, "/x", "1")
		c.set(func() { c.epoch = 2; clear(c.known) })
		if err := cl.Nop(t.Context()); err != nil {
			t.Fatal(err)
		}
		if cl.Epoch() != 2 {
			t.Errorf("epoch = %d", cl.Epoch())
		}
		var writes atomic.Int64
		c.nodes[0].setHook(func(r *doozerpb.Request) fault {
			if r.GetSet() != nil {
				writes.Add(1)
			}
			return fault{}
		})
		mustSet(t, cl, "/x", "2")
		if n := writes.Load(); n != 1 {
			t.Errorf("%d attempts: an id of the old epoch was used", n)
		}
	})
}

// The local clock is no substitute for the store's: it includes outages.
func TestNowWithoutTheStoresTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rev, now, err := newCluster(t, 1).open(t).Now(t.Context())
		if rev == 0 || !now.IsZero() || err != nil {
			t.Errorf("got rev %d at %v, %v", rev, now, err)
		}
	})
}
