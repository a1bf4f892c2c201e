package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
)

// doClient is the client's side of a Do stream.
type doClient struct {
	t      testing.TB
	stream grpc.BidiStreamingClient[doozerpb.DoRequest, doozerpb.DoResponse]
	header *doozerpb.Header // of the last message
	away   bool             // the node sent going_away
}

func openDo(t testing.TB, n *node) *doClient {
	t.Helper()
	st, err := n.client.Do(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	return &doClient{t: t, stream: st}
}

func (d *doClient) send(reqs ...*doozerpb.Request) {
	d.t.Helper()
	if err := d.stream.Send(&doozerpb.DoRequest{Requests: reqs}); err != nil {
		d.t.Fatal(err)
	}
}

func (d *doClient) recv(n int) (out []*doozerpb.Response) {
	d.t.Helper()
	for len(out) < n {
		m, err := d.stream.Recv()
		if err != nil {
			d.t.Fatal(err)
		}
		d.header = m.Header
		d.away = d.away || m.GoingAway
		out = append(out, m.Responses...)
	}
	if len(out) > n {
		d.t.Fatalf("%d responses, want %d", len(out), n)
	}
	return out
}

func (d *doClient) do(reqs ...*doozerpb.Request) []*doozerpb.Response {
	d.t.Helper()
	d.send(reqs...)
	return d.recv(len(reqs))
}

func setReq(tag uint64, path, value string) *doozerpb.Request {
	return &doozerpb.Request{Tag: tag, Op: &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: path, Value: []byte(value)}}}
}

func getReq(tag uint64, path string) *doozerpb.Request {
	return &doozerpb.Request{Tag: tag, Op: &doozerpb.Request_Get{Get: &doozerpb.GetRequest{Path: path}}}
}

func getAtReq(tag uint64, path string, rev int64) *doozerpb.Request {
	return &doozerpb.Request{Tag: tag, Op: &doozerpb.Request_Get{Get: &doozerpb.GetRequest{Path: path, Rev: rev}}}
}

func TestDoEveryVerb(t *testing.T) {
	n := start(t, quota.Limits{})
	d := openDo(t, n)
	if r := d.do(setReq(7, "/a", "v"))[0]; r.Tag != 7 || r.GetSet().GetRev() != 1 {
		t.Fatalf("set returned %v", r)
	}
	if d.header.GetRev() < 1 || d.header.GetNode() != 1 {
		t.Errorf("header %v", d.header)
	}
	reqs := []*doozerpb.Request{
		getReq(1, "/a"),
		{Tag: 2, Op: &doozerpb.Request_Stat{Stat: &doozerpb.StatRequest{Path: "/a"}}},
		{Tag: 3, Op: &doozerpb.Request_List{List: &doozerpb.ListRequest{Glob: "/*", Values: true}}},
		{Tag: 4, Op: &doozerpb.Request_Rev{Rev: &doozerpb.RevRequest{}}},
		{Tag: 5, Op: &doozerpb.Request_Self{Self: &doozerpb.SelfRequest{}}},
		{Tag: 6, Op: &doozerpb.Request_Nop{Nop: &doozerpb.NopRequest{}}},
		{Tag: 7, Op: &doozerpb.Request_Register{Register: &doozerpb.RegisterRequest{}}},
		{Tag: 8, Op: &doozerpb.Request_Status{Status: &doozerpb.StatusRequest{}}},
		{Tag: 9, Op: &doozerpb.Request_Txn{Txn: &doozerpb.TxnRequest{Ops: []*doozerpb.Op{{Path: "/b"}}}}},
		getReq(10, "/nope"),
		{Tag: 11, Op: &doozerpb.Request_Del{Del: &doozerpb.DelRequest{Path: "/nope"}}},
		{Tag: 12},
		setReq(13, "bad", ""),
		{Tag: 14, Op: &doozerpb.Request_List{List: &doozerpb.ListRequest{}}},
		getAtReq(15, "/a", -4),
	}
	got := map[uint64]*doozerpb.Response{}
	for _, r := range d.do(reqs...) {
		got[r.Tag] = r
	}
	checks := map[uint64]bool{
		1:  string(got[1].GetGet().GetFile().GetValue()) == "v" && got[1].GetGet().File.Author != "",
		2:  got[2].GetStat().GetFile().GetLen() == 1,
		3:  len(got[3].GetList().GetFiles()) >= 1 && got[3].GetList().Rev >= 1,
		4:  got[4].GetRev().GetRev() >= 1,
		5:  got[5].GetSelf().GetName() == "a" && got[5].GetSelf().Identity != "",
		6:  got[6].GetNop() != nil,
		7:  got[7].GetRegister().GetClient() == 1 && got[7].GetRegister().Window > 0,
		8:  got[8].GetStatus().GetName() == "a",
		9:  got[9].GetTxn().GetRev() == 2,
		10: got[10].GetError().GetCode() == doozerpb.Code_NOENT,
		11: got[11].GetError().GetCode() == doozerpb.Code_NOENT,
		12: got[12].GetError().GetCode() == doozerpb.Code_BAD_REQUEST,
		13: got[13].GetError().GetCode() == doozerpb.Code_BAD_PATH,
		14: got[14].GetError().GetCode() == doozerpb.Code_BAD_REQUEST,
		15: got[15].GetError().GetCode() == doozerpb.Code_BAD_REQUEST,
	}
	for tag, ok := range checks {
		if !ok {
			t.Errorf("request %v: response %v", reqs[tag-1], got[tag])
		}
	}
}

// TestDoThousands sends thousands of requests in few messages, more than may be in
// flight. Each request receives exactly one response, and reads see all writes that
// were acknowledged before them.
func TestDoThousands(t *testing.T) {
	n := start(t, quota.Limits{StreamRequests: 100, MessageBytes: 4 << 10})
	d := openDo(t, n)
	const total, batch = 20_000, 2000
	go func() {
		for i := 0; i < total; i += batch {
			m := &doozerpb.DoRequest{}
			for j := i; j < i+batch; j++ {
				r := setReq(uint64(j), fmt.Sprintf("/k/%d", j%500), fmt.Sprint(j))
				if j%2 == 1 {
					r = getReq(uint64(j), fmt.Sprintf("/k/%d", j%500))
				}
				m.Requests = append(m.Requests, r)
			}
			if d.stream.Send(m) != nil {
				return
			}
		}
		d.stream.CloseSend()
	}()
	seen := make([]bool, total)
	revs := map[int64]bool{}
	for range total {
		for _, r := range d.recvAny() {
			if seen[r.Tag] {
				t.Fatalf("request %d has two responses", r.Tag)
			}
			seen[r.Tag] = true
			if r.Tag%2 == 0 {
				rev := r.GetSet().GetRev()
				if rev == 0 || revs[rev] {
					t.Fatalf("set %d returned %v", r.Tag, r)
				}
				revs[rev] = true
			}
		}
	}
	for tag, ok := range seen {
		if !ok {
			t.Fatalf("request %d has no response", tag)
		}
	}
	poll.Until(t, "the in-flight count to drop to zero", func() bool { return n.metrics.inFlight.Load() == 0 })
}

// recvAny receives one message. It returns nil at the end of the stream.
func (d *doClient) recvAny() []*doozerpb.Response {
	m, err := d.stream.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		d.t.Fatal(err)
	}
	return m.GetResponses()
}

// All reads in a message share one ReadIndex call. Local reads and reads at a given
// rev need none.
func TestDoReadsAskOnce(t *testing.T) { synctest.Test(t, testDoReadsAskOnce) }

func testDoReadsAskOnce(t *testing.T) {
	n := start(t, quota.Limits{})
	synctest.Wait() // the node's own confirmation; no time passes, so there is no other
	n.c.confirms = 0
	n.set(t, "/a", "v")
	d := openDo(t, n)
	var reqs []*doozerpb.Request
	for i := range 1000 {
		reqs = append(reqs, getReq(uint64(i), "/a"))
	}
	d.do(reqs...)
	if n.c.confirms != 1 {
		t.Errorf("1000 reads caused %d ReadIndex calls", n.c.confirms)
	}
	local := getReq(1, "/a")
	local.GetGet().Local = true
	d.do(local, getAtReq(2, "/a", 1))
	if n.c.confirms != 1 {
		t.Errorf("reads that need no majority caused %d ReadIndex calls", n.c.confirms-1)
	}
}

// A read waits for the majority unless it is local, even if both kinds share a
// message.
func TestReadsWaitForTheMajority(t *testing.T) {
	n := start(t, quota.Limits{})
	n.set(t, "/a", "old")
	n.c.set(func(f *fakeConsensus) { f.held = true })
	d := openDo(t, n)
	local := getReq(1, "/a")
	local.GetGet().Local = true
	d.send(getReq(2, "/a"), local, setReq(3, "/a", "new"))
	if r := d.recv(1)[0]; r.Tag != 1 || string(r.GetGet().GetFile().GetValue()) != "old" {
		t.Fatalf("the first response: %v", r)
	}
	short, cancel := context.WithTimeout(testContext(t), 20*time.Millisecond)
	defer cancel()
	if r, err := n.client.Get(short, &doozerpb.GetRequest{Path: "/a"}); err == nil {
		t.Errorf("a unary read returned %v", r)
	}
	poll.Until(t, "the write", func() bool {
		n.c.mu.Lock()
		defer n.c.mu.Unlock()
		return len(n.c.pending) == 1
	})
	n.c.set(func(f *fakeConsensus) { f.held = false })
	for _, r := range d.recv(2) {
		if r.Tag == 2 && string(r.GetGet().GetFile().GetValue()) != "new" {
			t.Errorf("the read returned %v", r)
		}
	}
}

func TestDoFutureRev(t *testing.T) {
	n := start(t, quota.Limits{})
	n.set(t, "/a", "1")
	d := openDo(t, n)
	late := getAtReq(3, "/a", 99)
	late.TimeoutMs = 20
	if r := d.do(late)[0]; r.GetError().GetCode() != doozerpb.Code_DEADLINE {
		t.Errorf("a read at a rev that never exists returned %v", r)
	}
	d.send(getAtReq(1, "/a", 3), getAtReq(2, "/a", 1))
	if r := d.recv(1)[0]; r.Tag != 2 {
		t.Errorf("the first response: %v", r)
	}
	n.set(t, "/a", "2")
	n.set(t, "/a", "3")
	if r := d.recv(1)[0]; r.Tag != 1 || string(r.GetGet().GetFile().GetValue()) != "3" {
		t.Errorf("got %v", r)
	}
	d.send(getAtReq(4, "/a", 99))
	d.stream.CloseSend()
	n.set(t, "/a", "4")
}

// Parked reads are removed when their stream is canceled.
func TestDoParkedReadsEndWithTheStream(t *testing.T) {
	n := start(t, quota.Limits{})
	ctx, cancel := context.WithCancel(testContext(t))
	st, err := n.client.Do(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := st.Send(&doozerpb.DoRequest{Requests: []*doozerpb.Request{getAtReq(1, "/a", 9), setReq(2, "/a", "")}}); err != nil {
		t.Fatal(err)
	}
	if _, err := st.Recv(); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the read to be parked", func() bool { return n.hub.RevWaiters() == 1 })
	cancel()
	poll.Until(t, "the read to be dropped", func() bool { return n.hub.RevWaiters() == 0 })
	poll.Until(t, "the in-flight count to drop to zero", func() bool { return n.metrics.inFlight.Load() == 0 })
}

// While no request completes, the node accepts only as many requests on a stream as
// the limits allow.
func TestDoBounds(t *testing.T) {
	for _, l := range []quota.Limits{{StreamRequests: 10}, {StreamBytes: 300}} {
		n := start(t, l)
		n.c.set(func(f *fakeConsensus) { f.held = true })
		d := openDo(t, n)
		var reqs []*doozerpb.Request
		for i := range 50 {
			reqs = append(reqs, setReq(uint64(i), "/a", strings.Repeat("v", 20)))
		}
		d.send(reqs...)
		pending := func() int {
			n.c.mu.Lock()
			defer n.c.mu.Unlock()
			return len(n.c.pending)
		}
		poll.Until(t, "the first requests", func() bool { return pending() > 5 })
		if p := pending(); p > 10 {
			t.Errorf("%+v: %d requests are in flight", l, p)
		}
		n.c.set(func(f *fakeConsensus) { f.held = false })
		d.recv(50)
	}
}

// A request larger than StreamBytes is accepted if it is the only one in flight.
func TestDoOneLargeRequest(t *testing.T) {
	n := start(t, quota.Limits{StreamBytes: 10})
	d := openDo(t, n)
	if r := d.do(setReq(1, "/a", strings.Repeat("v", 1<<20)))[0]; r.GetSet().GetRev() != 1 {
		t.Fatalf("got %v", r)
	}
	if r := d.do(getReq(2, "/a"), getReq(3, "/a")); len(r[1].GetGet().GetFile().GetValue()) != 1<<20 {
		t.Error("the value is wrong")
	}
}

func TestDoErrorsOfConsensus(t *testing.T) {
	n := start(t, quota.Limits{})
	n.set(t, "/a", "v")
	d := openDo(t, n)
	n.c.set(func(f *fakeConsensus) { f.fail = consensus.ErrDeadline })
	for _, r := range d.do(setReq(1, "/a", ""), getReq(2, "/a")) {
		if r.GetError().GetCode() != doozerpb.Code_NO_QUORUM {
			t.Errorf("got %v", r)
		}
	}
	n.c.set(func(f *fakeConsensus) { f.fail, f.loseWith = nil, consensus.ErrUnknown })
	if r := d.do(setReq(3, "/a", ""))[0]; r.GetError().GetCode() != doozerpb.Code_UNKNOWN_OUTCOME {
		t.Errorf("got %v", r)
	}
}

func TestDoMalformed(t *testing.T) {
	n := start(t, quota.Limits{})
	st, err := n.conn.NewStream(testContext(t), &doozerpb.Doozer_ServiceDesc.Streams[3], doozerpb.Doozer_Do_FullMethodName, grpc.ForceCodecV2(wire.NewCodec()))
	if err != nil {
		t.Fatal(err)
	}
	if err := st.SendMsg(&wire.EncodedMessage{Parts: mem.BufferSlice{mem.SliceBuffer("\x0a\xff\xff")}}); err != nil {
		t.Fatal(err)
	}
	wantCode(t, st.RecvMsg(&doozerpb.DoResponse{}), doozerpb.Code_BAD_REQUEST)
}

// A node that shuts down notifies its streams, completes the requests in flight,
// and rejects new ones. Then the streams end.
func TestDoStop(t *testing.T) {
	n := start(t, quota.Limits{})
	n.set(t, "/a", "v")
	n.c.set(func(f *fakeConsensus) { f.held = true })
	d := openDo(t, n)
	d.send(setReq(1, "/a", "w"), getAtReq(2, "/a", 50))
	poll.Until(t, "the requests", func() bool { return n.hub.RevWaiters() == 1 })
	stopped := make(chan struct{})
	go func() {
		n.Stop(testContext(t))
		close(stopped)
	}()
	if r := d.recv(1)[0]; r.Tag != 2 || r.GetError().GetCode() != doozerpb.Code_STOPPING || !d.away {
		t.Errorf("the parked read returned %v, going away %v", r, d.away)
	}
	if r := d.do(setReq(3, "/a", ""))[0]; r.GetError().GetCode() != doozerpb.Code_STOPPING {
		t.Errorf("a late request returned %v", r)
	}
	n.c.set(func(f *fakeConsensus) { f.held = false })
	if r := d.recv(1)[0]; r.Tag != 1 || r.GetSet().GetRev() != 2 {
		t.Errorf("the request in flight returned %v", r)
	}
	_, err := d.stream.Recv()
	wantCode(t, err, doozerpb.Code_STOPPING)
	<-stopped
}

// TestDoStopBeforeRead stops the node when a stream has accepted a read at a future
// rev, but has not performed it yet. The read must not delay the shutdown.
func TestDoStopBeforeRead(t *testing.T) {
	n := start(t, quota.Limits{})
	rev := n.set(t, "/a", "v")
	d := openDo(t, n)
	await := func(requests int64) {
		poll.Until(t, "the requests", func() bool { return n.metrics.inFlight.Load() == 1+requests }) // 1 for the stream
	}
	unlock := lockState(t, n) // delays the first read, and thus the others
	d.send(getAtReq(1, "/a", rev))
	await(1)
	future := getAtReq(2, "/a", 50)
	future.TimeoutMs = 2000
	d.send(future, getAtReq(3, "/a", rev))
	await(3)
	n.endServing()
	unlock()
	for _, r := range d.recv(3) {
		if r.Tag == 2 && r.GetError().GetCode() != doozerpb.Code_STOPPING {
			t.Errorf("the read at a future rev returned %v", r)
		}
	}
}

// TestMaxDelay checks the time that transactions may wait for company: at most a
// second, and at most half of their timeout.
func TestMaxDelay(t *testing.T) {
	n := start(t, quota.Limits{})
	n.c.set(func(f *fakeConsensus) { f.held = true })
	txn := func(delay uint32) *doozerpb.TxnRequest {
		return &doozerpb.TxnRequest{Ops: []*doozerpb.Op{{Path: "/a"}}, MaxDelayMs: delay}
	}
	d := openDo(t, n)
	d.send(
		&doozerpb.Request{Tag: 1, Op: &doozerpb.Request_Txn{Txn: txn(60)}},
		&doozerpb.Request{Tag: 2, Op: &doozerpb.Request_Txn{Txn: txn(5000)}},
		&doozerpb.Request{Tag: 3, TimeoutMs: 500, Op: &doozerpb.Request_Txn{Txn: txn(5000)}},
		setReq(4, "/a", "v"),
	)
	queued := func(want int) (delays []time.Duration) {
		poll.Until(t, "the proposals", func() bool {
			delays = nil
			n.c.set(func(f *fakeConsensus) {
				for _, p := range f.pending {
					delays = append(delays, p.MaxDelay)
				}
			})
			return len(delays) == want
		})
		return delays
	}
	if got, want := queued(4), []time.Duration{60 * time.Millisecond, time.Second, 250 * time.Millisecond, 0}; !slices.Equal(got, want) {
		t.Errorf("delays %v, want %v", got, want)
	}
	unary := make(chan error, 1)
	go func() {
		_, err := n.client.Txn(testContext(t), txn(70))
		unary <- err
	}()
	if got := queued(5); got[4] != 70*time.Millisecond {
		t.Errorf("delay of a unary call: %v", got[4])
	}
	n.c.set(func(f *fakeConsensus) { f.held = false })
	d.recv(4)
	if err := <-unary; err != nil {
		t.Error(err)
	}
}

// Self reports how crowded the node is.
func TestSuggestedProgress(t *testing.T) {
	n := start(t, quota.Limits{})
	suggests := func(ms uint32) {
		t.Helper()
		poll.Until(t, fmt.Sprint("progress_ms ", ms), func() bool {
			res, err := n.client.Self(t.Context(), &doozerpb.SelfRequest{})
			return err == nil && res.ProgressMs == ms
		})
	}
	add := func(streams int) {
		for range streams {
			n.hub.CountStream()
		}
	}
	add(1000)
	suggests(0)
	d := openDo(t, n)
	suggests(2000)
	if err := d.stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	suggests(0)
	add(100_000)
	suggests(5000)
}
