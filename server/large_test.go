package server

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
)

// startRaised is like start, for a node that accepts large transactions.
func startRaised(t *testing.T, limits quota.Limits) *node {
	n := start(t, limits)
	n.apply(t, store.Command{Kind: store.System, Ops: []store.Op{{Path: store.LevelFile, Value: []byte("4")}}})
	return n
}

// setMany writes count files in one transaction, and returns its rev.
func (n *node) setMany(t *testing.T, count int, format string) int64 {
	t.Helper()
	cmd := store.Command{Kind: store.Write}
	for i := range count {
		cmd.Ops = append(cmd.Ops, store.Op{Path: fmt.Sprintf(format, i)})
	}
	res := n.apply(t, cmd)
	if res.Err != nil {
		t.Fatal(res.Err)
	}
	return res.Rev
}

// used returns what all callers together use of a resource.
func (n *node) used(r quota.Resource) int64 { return n.shares.Of(access.Permit{}).Used(r) }

func txnReq(tag uint64, txn *doozerpb.TxnRequest) *doozerpb.Request {
	return &doozerpb.Request{Tag: tag, Op: &doozerpb.Request_Txn{Txn: txn}}
}

// The node has memory for only one copy of a large rev, and its watches don't read. Yet each of
// them gets a message, wherever it began.
func TestWatchesShareALargeRev(t *testing.T) {
	const changes = 5000
	n := startRaised(t, quota.Limits{ResponseBytes: 1 << 20, ResponseStall: time.Hour})
	first := n.set(t, "/a/small", "")
	large := n.setMany(t, changes, "/a/%d")
	n.set(t, "/a/small", "")
	const each = 5
	got := make(chan []*doozerpb.Event, each)
	for i := range int64(each) {
		req := &doozerpb.WatchRequest{Glob: "/a/*" + strings.Repeat("*", int(i%2)), From: first + i%2}
		sendOnly(t.Context(), t, n.slowAs(""), doozerpb.Doozer_Watch_FullMethodName, req)
		sendOnly(t.Context(), t, n.slowAs(""), doozerpb.Doozer_Watches_FullMethodName,
			&doozerpb.WatchesRequest{Open: []*doozerpb.WatchesRequest_Open{{Id: 1, Watch: req}}})
		go n.InProcessAPI().Watch(WithCaller(t.Context(), &net.TCPAddr{}, nil, ""), req, func(m *doozerpb.WatchResponse) error {
			if m.Rev == large && len(m.Events) > 0 {
				got <- m.Events
				<-t.Context().Done()
			}
			return t.Context().Err()
		})
	}
	poll.Until(t, "all watches to send the large rev", func() bool { return n.metrics.watches.Events.Load() >= 3*each*changes })
	shared := <-got
	for range each - 1 {
		if events := <-got; len(events) != changes || &events[0] != &shared[0] {
			t.Errorf("a watch has %d events, or its own copy of them", len(events))
		}
	}
}

// Watches of different large revs wait for memory, and get it when a stalled one is closed.
func TestLargeRevsWaitForMemory(t *testing.T) {
	const changes = 5000
	n := startRaised(t, quota.Limits{ResponseBytes: 3 << 19, ResponseStall: 50 * time.Millisecond})
	for range 2 {
		rev := n.setMany(t, changes, "/a/%d")
		sendOnly(t.Context(), t, n.slowAs(""), doozerpb.Doozer_Watch_FullMethodName, &doozerpb.WatchRequest{Glob: "/a/*", From: rev})
		poll.Until(t, "the watch to send the rev", func() bool { return n.metrics.watches.Events.Load() >= changes*uint64(rev-1) })
	}
	if n.admission.NewReservation(t.Context()).Try(1 << 20) {
		t.Fatal("the unread revs don't count")
	}
	rev := n.setMany(t, changes, "/b/%d")
	watches, err := n.client.Watches(testContext(t))
	if err == nil {
		err = watches.Send(&doozerpb.WatchesRequest{Open: []*doozerpb.WatchesRequest_Open{{Id: 1, Watch: &doozerpb.WatchRequest{Glob: "/b/*", From: rev}}}})
	}
	for got := 0; err == nil && got != changes; {
		var m *doozerpb.WatchesResponse
		m, err = watches.Recv()
		for _, told := range m.GetTold() {
			got += len(told.Events)
		}
	}
	if err != nil {
		t.Error(err)
	}
}

func limitProposalSteps(t *testing.T) {
	n := startRaised(t, quota.Limits{ProposalSteps: 100})
	rev := n.setMany(t, 1000, "/d/k%d")
	prefix := &doozerpb.TxnRequest{Conditions: []*doozerpb.Condition{{Path: "/d/k**", If: &doozerpb.If{Kind: doozerpb.If_DIR_UNCHANGED, Rev: rev}}}}
	deep := strings.Repeat("/a", 24)
	d := openDo(t, n)
	for name, req := range map[string]func(tag uint64) *doozerpb.Request{
		"directories": func(tag uint64) *doozerpb.Request { return setReq(tag, deep, "") },
		"visits":      func(tag uint64) *doozerpb.Request { return txnReq(tag, prefix) },
	} {
		n.c.set(func(f *fakeConsensus) { f.held = true })
		d.send(req(1), req(2), setReq(3, "/small/write", ""))
		if r := d.recv(1)[0]; r.Tag != 2 || r.GetError().GetCode() != doozerpb.Code_OVERLOADED {
			t.Errorf("%s: %v, want OVERLOADED for the second expensive write", name, r)
		}
		poll.Until(t, "the other writes to be pending", func() bool { return n.used(quota.Proposals) == 2 })
		n.c.set(func(f *fakeConsensus) { f.held = false })
		for _, r := range d.recv(2) {
			if r.GetError() != nil {
				t.Errorf("%s: write %d: %v", name, r.Tag, r.GetError())
			}
		}
		if steps := n.used(quota.ProposalSteps); steps != 0 {
			t.Errorf("%s: %d steps still count", name, steps)
		}
	}
}

// Two heavy writes fill the budget. Further ones wait until their deadline, and others don't.
func TestHeavyWritesWait(t *testing.T) {
	n := startRaised(t, quota.Limits{ProposalSteps: 6 * quota.HeavySteps})
	heavy := strings.Repeat("/a", 2000)
	d := openDo(t, n)
	n.c.set(func(f *fakeConsensus) { f.held = true })
	impatient := setReq(4, heavy, "")
	impatient.TimeoutMs = 1
	d.send(setReq(1, heavy, ""), setReq(2, heavy, ""), setReq(3, heavy, ""), impatient, setReq(5, strings.Repeat("/b", 20), ""))
	if r := d.recv(1)[0]; r.Tag != 4 || r.GetError().GetCode() != doozerpb.Code_OVERLOADED {
		t.Errorf("got %v, want OVERLOADED for the write that can't wait", r)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, e := n.InProcessAPI().Commit(ctx, access.Permit{}, &store.Command{Kind: store.Write, Ops: []store.Op{{Path: heavy}}}); e.GetCode() != doozerpb.Code_OVERLOADED {
		t.Errorf("at another port: %v, want OVERLOADED", e)
	}
	poll.Until(t, "three writes to be proposed", func() (ok bool) {
		n.c.set(func(f *fakeConsensus) { ok = len(f.pending) == 3 })
		return ok
	})
	n.c.set(func(f *fakeConsensus) { f.held = false })
	for _, r := range d.recv(4) {
		if r.GetError() != nil {
			t.Errorf("write %d: %v", r.Tag, r.GetError())
		}
	}
}

// A write that has become too expensive gets the result of its first attempt. If it is refused
// instead, a late first attempt fails too.
func TestExpensiveWriteIsAppliedOnce(t *testing.T) {
	n := startRaised(t, quota.Limits{})
	ctx := testContext(t)
	client := n.apply(t, store.Command{Kind: store.Register}).Client
	write := func(seq uint64, conds int, rev int64) (*doozerpb.TxnResponse, error) {
		cond := &doozerpb.Condition{Path: "/d/k**", If: &doozerpb.If{Kind: doozerpb.If_DIR_UNCHANGED, Rev: rev}}
		return n.client.Txn(ctx, &doozerpb.TxnRequest{
			Conditions: slices.Repeat([]*doozerpb.Condition{cond}, conds),
			Ops:        []*doozerpb.Op{{Path: "/result"}},
			Id:         &doozerpb.WriteId{Client: client, Seq: seq},
		})
	}
	before := n.machine.Rev()
	first, err := write(1, store.MaxConds, before)
	if err != nil {
		t.Fatal(err)
	}
	rev := n.setMany(t, store.MaxVisits/store.MaxConds+1, "/d/k%d")
	if again, err := write(1, store.MaxConds, before); err != nil || again.Rev != first.Rev {
		t.Errorf("the second attempt: %v, %v; want rev %d", again, err, first.Rev)
	}
	_, err = write(2, store.MaxConds, rev)
	wantCode(t, err, doozerpb.Code_TOO_LARGE)
	if _, err := write(2, 1, rev); err == nil || n.machine.Rev() != rev {
		t.Errorf("a write was applied after it was refused: %v", err)
	}
}

func limitCalls(t *testing.T) {
	n := start(t, quota.Limits{Calls: 8})
	ctx, cancel := context.WithCancel(testContext(t))
	watch := &doozerpb.WatchRequest{Glob: "/a"}
	for range 7 {
		sendOnly(ctx, t, n.conn, doozerpb.Doozer_Watch_FullMethodName, watch)
	}
	poll.Until(t, "seven streams", func() bool { return n.used(quota.Streams) == 7 })
	stream, err := n.client.Watch(ctx, watch)
	if err == nil {
		_, err = stream.Recv()
	}
	wantCode(t, err, doozerpb.Code_OVERLOADED)
	poll.Until(t, "the refused stream to end", func() bool { return n.used(quota.Calls) == 7 })
	go n.client.Get(ctx, &doozerpb.GetRequest{Path: "/a", Rev: 1000})
	poll.Until(t, "a unary call to wait", func() bool { return n.hub.RevWaiters() == 1 })
	_, err = n.client.Nop(ctx, &doozerpb.NopRequest{})
	wantCode(t, err, doozerpb.Code_OVERLOADED)
	cancel()
	poll.Until(t, "all calls to end", func() bool { return n.used(quota.Calls)+n.used(quota.Streams) == 0 })
}

// A request counts with the memory that it needs when it is decoded, until it is answered.
func TestDecodedRequestsCount(t *testing.T) {
	n := startRaised(t, quota.Limits{RequestBytes: 1 << 20})
	ctx := testContext(t)
	txn := new(doozerpb.TxnRequest)
	for i := range 5000 { // 50 KB, and 1 MB in memory
		txn.Ops = append(txn.Ops, &doozerpb.Op{Path: fmt.Sprint("/", i)})
	}
	d := openDo(t, n)
	ways := map[string]func() doozerpb.Code{
		"Txn": func() doozerpb.Code {
			_, err := n.client.Txn(ctx, txn, grpc.WaitForReady(true))
			code, _ := codeOf(err)
			return code
		},
		"Do": func() doozerpb.Code { return openDo(t, n).do(txnReq(1, txn))[0].GetError().GetCode() },
	}
	for first, send := range ways {
		n.c.set(func(f *fakeConsensus) { f.held = true })
		done := make(chan doozerpb.Code)
		go func() { done <- send() }()
		poll.Until(t, "the first to be pending", func() bool { return n.used(quota.Proposals) == 1 })
		for second, send := range ways {
			if code := send(); code != doozerpb.Code_OVERLOADED {
				t.Errorf("%s beside %s: %v, want OVERLOADED", second, first, code)
			}
		}
		if e := d.do(getAtReq(1, store.LevelFile, 1))[0].GetError(); e != nil {
			t.Errorf("a small request beside %s: %v", first, e)
		}
		n.c.set(func(f *fakeConsensus) { f.held = false })
		if code := <-done; code != doozerpb.Code_OK {
			t.Errorf("%s: %v", first, code)
		}
		probe := n.admission.ShareOf(ctx).NewRequestHold()
		other := n.admission.ShareOf(ctx).NewRequestHold()
		poll.Until(t, "the memory to be free", func() bool { return probe.Resize(1<<20) == nil && other.Resize(1<<19) == nil })
		probe.Release()
		other.Release()
	}
}
