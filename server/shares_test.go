package server

import (
	"context"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/audit"
	"github.com/doozer-store/doozer/server/quota"
)

// openDoAs is like openDo, with the token of name.
func openDoAs(t *testing.T, n *node, name string) *doClient {
	t.Helper()
	st, err := n.clientAs(name).Do(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	return &doClient{t: t, stream: st}
}

// TestShares: an identity can use half of each limit, however many connections it
// has, and leaves the rest to others. Resources that it has released can be used
// again.
func TestShares(t *testing.T) {
	limits := quota.Limits{Watchers: 4, RevWaiters: 4, Proposals: 4}
	for name, c := range map[string]struct {
		fill, free func(*node)
		req        func(tag uint64) *doozerpb.Request
	}{
		"writes": {
			fill: func(n *node) { n.c.set(func(f *fakeConsensus) { f.held = true }) },
			free: func(n *node) { n.c.set(func(f *fakeConsensus) { f.held = false }) },
			req:  func(tag uint64) *doozerpb.Request { return setReq(tag, "/a", "v") },
		},
		"revs": {
			fill: func(*node) {},
			free: func(n *node) { n.set(t, "/a", "v") },
			req:  func(tag uint64) *doozerpb.Request { return getAtReq(tag, "/a", 3) }, // the two rules have revs 1 and 2
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := startKeyed(t, limits, map[string]string{"web": "write /**", "api": "write /**"})
			one, two, other := openDoAs(t, n, "web"), openDoAs(t, n, "web"), openDoAs(t, n, "api")
			c.fill(n)
			one.send(c.req(1), c.req(2))
			web := n.shares.Of(n.machine.Rules().Permit(access.NewCaller("", access.ProvenCredentials{}, "web")))
			poll.Until(t, "two requests to be pending", func() bool { return web.Used(quota.RevWaits)+web.Used(quota.Proposals) == 2 })
			if e := two.do(c.req(3))[0].GetError(); e.GetCode() != doozerpb.Code_OVERLOADED || e.RetryMs == 0 {
				t.Errorf("the third request: %v", e)
			}
			other.send(c.req(4))
			c.free(n)
			for _, r := range append(one.recv(2), other.recv(1)...) {
				if r.GetError() != nil {
					t.Errorf("%d: %v", r.Tag, r)
				}
			}
			if r := two.do(c.req(5))[0]; r.GetError() != nil {
				t.Errorf("after a release: %v", r)
			}
			poll.Until(t, "the share to be unused", func() bool {
				return web.Used(quota.RevWaits) == 0 && web.Used(quota.Proposals) == 0 && web.Used(quota.ProposalBytes) == 0
			})
			if got := metric(t, n.metrics.Registry(), "doozer_refused_total", audit.Share); got != 1 {
				t.Errorf("%v refusals counted", got)
			}
		})
	}
}

// TestShareOfBytes: a write larger than the share is accepted if its identity has
// no other pending write. A small one is always accepted.
func TestShareOfBytes(t *testing.T) {
	n := startKeyed(t, quota.Limits{ProposalBytes: 100}, map[string]string{"web": "write /**"})
	d := openDoAs(t, n, "web")
	large := string(make([]byte, 1000))
	if r := d.do(setReq(1, "/a", large))[0]; r.GetError() != nil {
		t.Error(r)
	}
	n.c.set(func(f *fakeConsensus) { f.held = true })
	d.send(setReq(2, "/a", large), setReq(3, "/a", large))
	if r := d.recv(1)[0]; r.Tag != 3 || r.GetError().GetCode() != doozerpb.Code_OVERLOADED {
		t.Errorf("while another is pending: %v", r)
	}
	d.send(setReq(4, "/heartbeat", ""))
	poll.Until(t, "the small write to be pending", func() bool { return n.used(quota.Proposals) == 2 })
	n.c.set(func(f *fakeConsensus) { f.held = false })
	d.recv(2)
}

// TestShareOfWatches: Watch, Watches and Await count against the same share.
func TestShareOfWatches(t *testing.T) {
	n := startKeyed(t, quota.Limits{Watchers: 4}, map[string]string{"web": "write /**"})
	ctx := testContext(t)
	web := n.clientAs("web")
	n.set(t, "/a", "v")
	watch, err := web.Watch(ctx, &doozerpb.WatchRequest{Glob: "/**"})
	if err == nil {
		_, err = watch.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	set, err := web.Watches(ctx)
	if err != nil {
		t.Fatal(err)
	}
	// open opens a watch and returns the error in the first message for it.
	open := func(id uint64, closes ...uint64) *doozerpb.Error {
		t.Helper()
		o := &doozerpb.WatchesRequest_Open{Id: id, Watch: &doozerpb.WatchRequest{Glob: "/a"}}
		if err := set.Send(&doozerpb.WatchesRequest{Close: closes, Open: []*doozerpb.WatchesRequest_Open{o}}); err != nil {
			t.Fatal(err)
		}
		m, err := set.Recv()
		if err != nil {
			t.Fatal(err)
		}
		return m.Told[0].Error
	}
	if e := open(1); e != nil {
		t.Error(e)
	}
	if e := open(2); e.GetCode() != doozerpb.Code_OVERLOADED {
		t.Errorf("above the share: %v", e)
	}
	_, err = web.Await(ctx, &doozerpb.AwaitRequest{Glob: "/**", Before: 2, WaitMs: 1000})
	wantCode(t, err, doozerpb.Code_OVERLOADED)
	if e := open(3, 1); e != nil {
		t.Errorf("after closing another: %v", e)
	}
}

// TestShareOfGlobs: an identity can watch a limited number of globs that are slow to
// match. Equal globs count once, and other globs and identities are not limited.
func TestShareOfGlobs(t *testing.T) {
	n := startKeyed(t, quota.Limits{GlobCost: 2}, map[string]string{"web": "write /**", "api": "write /**"})
	// watch returns the error of a new watch, or a function that closes it.
	watch := func(name, glob string) (func(), error) {
		ctx, cancel := context.WithCancel(testContext(t))
		t.Cleanup(cancel)
		st, err := n.clientAs(name).Watch(ctx, &doozerpb.WatchRequest{Glob: glob})
		if err == nil {
			_, err = st.Recv()
		}
		return cancel, err
	}
	var closeFirst func()
	for _, glob := range []string{"/a/**x", "/a/**y", "/a/**y", "/a/**", "/a/*/b"} {
		cancel, err := watch("web", glob)
		if err != nil {
			t.Fatalf("%s: %v", glob, err)
		}
		if closeFirst == nil {
			closeFirst = cancel
		}
	}
	_, err := watch("web", "/a/**z")
	wantCode(t, err, doozerpb.Code_OVERLOADED)
	if _, err := watch("api", "/a/**z"); err != nil {
		t.Errorf("another identity: %v", err)
	}
	closeFirst()
	poll.Until(t, "a closed watch to make room", func() bool {
		_, err := watch("web", "/a/**z")
		return err == nil
	})
}

// TestLimit: the rate limit of a rule applies to Do and unary calls together, and
// the error has the time until the next request is allowed.
func TestLimit(t *testing.T) {
	n := startKeyed(t, quota.Limits{}, map[string]string{"web": "write /**\nlimit 3/s", "api": "write /**"})
	ctx := testContext(t)
	now := n.started.Add(time.Hour)
	n.now = func() time.Time { return now }
	d := openDoAs(t, n, "web")
	d.do(&doozerpb.Request{Tag: 9, Op: &doozerpb.Request_Self{Self: &doozerpb.SelfRequest{}}}) // not counted
	codes := map[doozerpb.Code]int{}
	for _, r := range d.do(setReq(1, "/a", ""), setReq(2, "/a", ""), setReq(3, "/a", ""), setReq(4, "/a", "")) {
		codes[r.GetError().GetCode()]++
		if e := r.GetError(); e != nil && (e.RetryMs < 333 || e.RetryMs > 335) {
			t.Errorf("retry after %d ms", e.RetryMs)
		}
	}
	if codes[doozerpb.Code_OK] != 3 || codes[doozerpb.Code_OVERLOADED] != 1 {
		t.Errorf("codes: %v", codes)
	}
	_, err := n.clientAs("web").Get(ctx, &doozerpb.GetRequest{Path: "/a"})
	wantCode(t, err, doozerpb.Code_OVERLOADED)
	if _, err := n.clientAs("api").Get(ctx, &doozerpb.GetRequest{Path: "/a"}); err != nil {
		t.Errorf("another identity: %v", err)
	}
}
