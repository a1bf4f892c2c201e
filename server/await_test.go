package server

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
)

// longWait is too long to expire during a test.
const longWait = uint32(5 * time.Minute / time.Millisecond)

func awaitReq(tag uint64, m *doozerpb.AwaitRequest) *doozerpb.Request {
	return &doozerpb.Request{Tag: tag, TimeoutMs: longWait, Op: &doozerpb.Request_Await{Await: m}}
}

func exists(path string) *doozerpb.Condition {
	return &doozerpb.Condition{Path: path, If: &doozerpb.If{Kind: doozerpb.If_UNCHANGED, Rev: math.MaxInt64}}
}

// waitForSubs waits until the node has want subscriptions of awaiters and watches.
func waitForSubs(t testing.TB, n *node, want int) {
	t.Helper()
	poll.Until(t, fmt.Sprint(want, " subscriptions"), func() bool { return n.hub.Len() == want })
}

// In a queue of three sessions, the second and the third each wake up only when
// their own turn comes.
func TestAwaitLine(t *testing.T) {
	n := start(t, quota.Limits{})
	d := openDo(t, n)
	first, second := n.set(t, "/l/c", ""), n.set(t, "/l/b", "")
	third := n.set(t, "/l/a", "")
	d.send(
		awaitReq(2, &doozerpb.AwaitRequest{Glob: "/l/*", Before: second, Conditions: []*doozerpb.Condition{exists("/l/b")}, WaitMs: longWait}),
		awaitReq(3, &doozerpb.AwaitRequest{Glob: "/l/*", Before: third, Conditions: []*doozerpb.Condition{exists("/l/a")}, WaitMs: longWait}),
		awaitReq(4, &doozerpb.AwaitRequest{Glob: "/l/*", Before: first, WaitMs: longWait}),
	)
	if r := d.recv(1)[0]; r.Tag != 4 || r.GetAwait() == nil || r.GetAwait().Waited || r.GetAwait().Newest != nil {
		t.Fatalf("with no file ahead: %v", r)
	}
	waitForSubs(t, n, 2)
	n.set(t, "/l/new", "newer files are ignored")
	rev := n.del(t, "/l/c")
	if r := d.recv(1)[0]; r.Tag != 2 || r.GetAwait().GetRev() < rev || !r.GetAwait().Waited || r.GetAwait().Newest != nil {
		t.Fatalf("the second got %v", r)
	}
	if r := d.do(getReq(9, "/l/b"))[0]; r.Tag != 9 {
		t.Fatalf("the third got %v", r)
	}
	n.del(t, "/l/b")
	if r := d.recv(1)[0]; r.Tag != 3 || r.GetAwait() == nil {
		t.Fatalf("the third got %v", r)
	}
	waitForSubs(t, n, 0)
}

// TestAwaitEnds covers every event that ends a wait.
func TestAwaitEnds(t *testing.T) {
	n := start(t, quota.Limits{})
	d := openDo(t, n)
	n.set(t, "/l/a", "")
	n.set(t, "/l/b", "")
	own, session := n.set(t, "/l/c", ""), n.set(t, "/s", "")
	ask := func(known string, wait uint32) {
		t.Helper()
		d.send(awaitReq(1, &doozerpb.AwaitRequest{Glob: "/l/*", Before: own, Known: known, WaitMs: wait,
			Conditions: []*doozerpb.Condition{exists("/l/c"), exists("/s")}}))
	}
	answer := func() *doozerpb.Response {
		t.Helper()
		return d.recv(1)[0]
	}
	for _, wait := range []uint32{0, 1} {
		ask("", wait)
		if r := answer().GetAwait(); r.GetNewest().GetPath() != "/l/b" || r.Older != 2 || r.Rev < session || r.Waited != (wait > 0) {
			t.Errorf("after the timeout: %v", r)
		}
	}
	ask("/l/a", longWait)
	if r := answer().GetAwait(); r.GetNewest().GetPath() != "/l/b" || r.Waited {
		t.Errorf("another file is the newest: %v", r)
	}
	ask("/l/b", longWait)
	waitForSubs(t, n, 1)
	n.del(t, "/l/b")
	if r := answer().GetAwait(); r.GetNewest().GetPath() != "/l/a" || !r.Waited {
		t.Errorf("the newest file was deleted: %v", r)
	}
	// Writing the last older file again gives it a rev above Before, so none is
	// left.
	ask("", longWait)
	waitForSubs(t, n, 1)
	n.set(t, "/l/a", "")
	if r := answer().GetAwait(); r == nil || r.Newest != nil {
		t.Errorf("the last older file was written again: %v", r)
	}
	own = n.set(t, "/l/c", "")
	ask("", longWait)
	waitForSubs(t, n, 1)
	n.set(t, "/s", "a heartbeat")
	n.del(t, "/s")
	if e := answer().GetError(); e.GetCode() != doozerpb.Code_REV_MISMATCH || e.GetIndex() != 1 || e.GetPath() != "/s" {
		t.Errorf("a condition failed: %v", e)
	}
	n.set(t, "/s", "")
	ask("", longWait)
	waitForSubs(t, n, 1)
	n.machine.SetQuarantine("x")
	if e := answer().GetError(); e.GetCode() != doozerpb.Code_QUARANTINED {
		t.Errorf("quarantine: %v", e)
	}
}

// Await waits until the node has applied the rev in the request. A node that shuts
// down returns an error to all waiters. If a caller cancels its call, the waiter
// exits.
func TestAwaitNode(t *testing.T) {
	n := start(t, quota.Limits{Watchers: 2})
	d := openDo(t, n)
	rev := n.set(t, "/l/a", "")
	d.send(awaitReq(1, &doozerpb.AwaitRequest{Glob: "/x/*", Before: rev + 1, WaitMs: longWait}))
	n.set(t, "/y", "")
	if r := d.recv(1)[0].GetAwait(); r == nil || r.Rev < rev+1 || r.Newest != nil {
		t.Errorf("a future rev: %v", r)
	}
	ctx, cancel := context.WithCancel(testContext(t))
	gone := make(chan error, 1)
	go func() {
		_, err := n.client.Await(ctx, &doozerpb.AwaitRequest{Glob: "/l/*", Before: rev + 1, WaitMs: longWait})
		gone <- err
	}()
	waitForSubs(t, n, 1)
	cancel()
	<-gone
	waitForSubs(t, n, 0)
	for tag := range uint64(2) {
		d.send(awaitReq(tag, &doozerpb.AwaitRequest{Glob: "/l/*", Before: rev + 1, WaitMs: longWait}))
	}
	waitForSubs(t, n, 2)
	r := d.do(awaitReq(7, &doozerpb.AwaitRequest{Glob: "/l/*", Before: rev + 1, WaitMs: longWait}))[0]
	if r.Tag != 7 || r.GetError().GetCode() != doozerpb.Code_OVERLOADED {
		t.Errorf("above the limit: %v", r)
	}
	go n.Stop(testContext(t))
	for _, r := range d.recv(2) {
		if r.GetError().GetCode() != doozerpb.Code_STOPPING {
			t.Errorf("stopping: %v", r)
		}
	}
	if err := d.stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
}

// TestAwaitTwin compares awaiters with a twin that reads the whole tree after each
// write. Each response must be correct at its rev, and no awaiter may keep waiting
// once its condition is true.
func TestAwaitTwin(t *testing.T) {
	n := start(t, quota.Limits{State: state.Limits{Visits: 3}})
	d := openDo(t, n)
	rng := rand.New(rand.NewPCG(5, 6))
	type ask struct {
		before int64
		known  string
		atMost uint64
	}
	paths := make([]string, 8)
	for i := range paths {
		paths[i] = fmt.Sprintf("/l/%d", i)
	}
	history := []map[string]int64{{}} // the revs of the files, by rev of the store
	present := func() map[string]int64 { return history[len(history)-1] }
	newest := func(files map[string]int64, before int64) (path string) {
		for p, rev := range files {
			if rev < before && (path == "" || rev > files[path]) {
				path = p
			}
		}
		return path
	}
	out := map[uint64]ask{}
	due := func(files map[string]int64, a ask) bool {
		older := uint64(0)
		for _, rev := range files {
			if rev < a.before {
				older++
			}
		}
		at := newest(files, a.before)
		return older <= a.atMost || a.known != "" && at != a.known
	}
	for tag := uint64(1); tag < 1500; tag++ {
		p := paths[rng.IntN(len(paths))]
		next := map[string]int64{}
		maps.Copy(next, present())
		if _, ok := next[p]; ok && rng.IntN(3) > 0 {
			n.del(t, p)
			delete(next, p)
		} else {
			next[p] = n.set(t, p, "")
		}
		history = append(history, next)
		if rng.IntN(2) == 0 {
			a := ask{before: max(1, n.machine.Rev()-rng.Int64N(6))}
			if rng.IntN(2) == 0 {
				a.known = newest(present(), a.before)
			}
			req := &doozerpb.AwaitRequest{Glob: "/l/*", Before: a.before, Known: a.known, WaitMs: longWait}
			if rng.IntN(2) == 0 {
				a.atMost = rng.Uint64N(4)
				req.Before = 0
				req.Few = &doozerpb.AwaitRequest_Few{Before: a.before, AtMost: a.atMost}
			}
			out[tag] = a
			d.send(awaitReq(tag, req))
		}
		left := 0
		for _, a := range out {
			if !due(present(), a) {
				left++
			}
		}
		for _, r := range d.recv(len(out) - left) {
			a, ok := out[r.Tag]
			got := r.GetAwait()
			if !ok || got == nil || got.Rev < a.before || got.Rev >= int64(len(history)) {
				t.Fatalf("request %+v: response %v", a, r)
			}
			if at := newest(history[got.Rev], a.before); at != got.GetNewest().GetPath() || !due(history[got.Rev], a) {
				t.Fatalf("request %+v: response %v, but the newest file at that rev is %q", a, r, at)
			}
			delete(out, r.Tag)
		}
	}
	for p := range present() {
		n.del(t, p)
	}
	d.recv(len(out))
	waitForSubs(t, n, 0)
}

// An awaiter survives the installation of a snapshot, and notices changes that the
// snapshot includes.
func TestAwaitAcrossInstall(t *testing.T) {
	source, n := start(t, quota.Limits{}), start(t, quota.Limits{})
	var rev int64
	for _, of := range []*node{source, n} {
		rev = of.set(t, "/l/a", "")
	}
	d := openDo(t, n)
	d.send(awaitReq(1, &doozerpb.AwaitRequest{Glob: "/l/*", Before: rev + 1, WaitMs: longWait}))
	d.do(getReq(2, "/l/a"))
	n.set(t, "/x", "")
	waitForSubs(t, n, 1)
	source.set(t, "/x", "")
	gone := source.del(t, "/l/a")
	n.install(t, source)
	if r := d.recv(1)[0].GetAwait(); r == nil || r.Rev < gone || r.Newest != nil {
		t.Errorf("got %v", r)
	}
}

// An Await for few files counts as two watches, until it ends.
func TestAwaitFewReleasesItsWatches(t *testing.T) {
	n := start(t, quota.Limits{Watchers: 2})
	d := openDo(t, n)
	for range 3 {
		n.set(t, "/l/a", "")
		rev := n.set(t, "/l/b", "")
		req := &doozerpb.AwaitRequest{Glob: "/l/*", Few: &doozerpb.AwaitRequest_Few{Before: rev + 1, AtMost: 1}, WaitMs: longWait}
		n.set(t, "/x", "")
		brief := &doozerpb.AwaitRequest{Glob: "/l/*", Few: req.Few, WaitMs: 1}
		if r := d.do(awaitReq(1, brief))[0]; r.GetAwait().GetOlder() != 2 {
			t.Fatalf("after the timeout: %v", r)
		}
		d.send(awaitReq(1, req))
		waitForSubs(t, n, 2)
		for _, second := range []*doozerpb.AwaitRequest{brief, {Glob: "/l/*", Before: rev, WaitMs: 1}} {
			if r := d.do(awaitReq(2, second))[0]; r.GetError().GetCode() != doozerpb.Code_OVERLOADED {
				t.Fatalf("a second Await got %v", r)
			}
		}
		n.del(t, "/l/a")
		if r := d.recv(1)[0].GetAwait(); r.GetOlder() != 1 || r.GetNewest().GetPath() != "/l/b" {
			t.Fatalf("got %v", r)
		}
	}
}
