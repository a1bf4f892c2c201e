package client

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// await responds immediately, like a node after the Await's timeout. It ignores
// req.Few, like an old node. The caller holds c.mu.
func (c *fakeCluster) await(tag uint64, req *doozerpb.AwaitRequest) *doozerpb.Response {
	if req.GetBefore() == 0 {
		return errorResponse(tag, &doozerpb.Error{Code: doozerpb.Code_BAD_REQUEST})
	}
	for i, cond := range req.GetConditions() {
		if e := c.check(cond.GetPath(), cond.GetIf()); e != nil {
			e.Index = uint32(i)
			return errorResponse(tag, e)
		}
	}
	res := &doozerpb.AwaitResponse{Rev: c.rev, Waited: req.GetWaitMs() > 0}
	for _, f := range c.matching(req.GetGlob()) {
		if f.GetRev() < req.GetBefore() && f.GetRev() > res.GetNewest().GetRev() {
			res.Newest = &doozerpb.File{Path: f.GetPath(), Rev: f.GetRev()}
		}
	}
	return &doozerpb.Response{Tag: tag, Result: &doozerpb.Response_Await{Await: res}}
}

// An Await can wait at a node for its full duration. If the node dies, the client
// continues at another node.
func TestAwaitOverNodeLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		cl := c.open(t)
		own := mustSet(t, cl, "/l/c", "")
		asked := make(chan *fakeNode, 10)
		var silent atomic.Bool
		silent.Store(true)
		for _, n := range c.nodes {
			n.setHook(func(r *doozerpb.Request) fault {
				if r.GetAwait() == nil {
					return fault{}
				}
				asked <- n
				return fault{drop: silent.Load()}
			})
		}
		done := make(chan error, 1)
		go func() {
			_, err := cl.Await(t.Context(), Await{Glob: "/l/*", Before: own, For: 30 * time.Second})
			done <- err
		}()
		at := <-asked
		select {
		case err := <-done:
			t.Fatalf("the call did not wait although the node is alive: %v", err)
		case <-time.After(20 * time.Second):
		}
		silent.Store(false)
		c.set(func() { c.leader = 3 - at.id })
		at.kill()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// The number of Awaits that wait at a node is limited, so that other calls get
// through. Further Awaits return after awaitPause. If a caller gives up, its Await
// counts towards the limit until the node must have dropped the request.
func TestAwaitsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		mustSet(t, cl, "/l/a", "")
		own := mustSet(t, cl, "/l/c", "")
		c.nodes[0].setHook(func(r *doozerpb.Request) fault { return fault{drop: r.GetAwait().GetWaitMs() > 0} })
		for range maxAwaits - 1 {
			cl.reserveAwait(&Await{})
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			cl.Await(ctx, Await{Glob: "/l/*", Before: own, For: time.Minute})
			close(done)
		}()
		synctest.Wait()
		cancel()
		<-done
		start := time.Now()
		got, err := cl.Await(t.Context(), Await{Glob: "/l/*", Before: own, For: time.Minute})
		if err != nil || got.Newest == nil || got.Waited || time.Since(start) != awaitPause {
			t.Errorf("above the limit: %+v, %v after %v", got, err, time.Since(start))
		}
		mustSet(t, cl, "/other", "")
		time.Sleep(time.Minute)
		c.nodes[0].setHook(nil)
		if got, err := cl.Await(t.Context(), Await{Glob: "/l/*", Before: own, For: time.Minute}); err != nil || !got.Waited {
			t.Errorf("later: %+v, %v", got, err)
		}
	})
}

// Awaits for few files leave half of the limit to other Awaits. Those that an old node
// rejects don't count.
func TestAwaitsForFewLeaveRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		few := Await{Glob: "/l/*", Before: 1, AtMost: 1, For: time.Minute}
		if _, err := cl.Await(t.Context(), few); !errors.Is(err, ErrBadRequest) {
			t.Errorf("at an old node: got %v, want ErrBadRequest", err)
		}
		reserved := 0
		for cl.reserveAwait(&few) {
			reserved++
		}
		if reserved != maxAwaits/2 || !cl.reserveAwait(&Await{}) {
			t.Errorf("%d Awaits for few files may wait, want %d and room for others", reserved, maxAwaits/2)
		}
	})
}
