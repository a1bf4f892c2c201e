package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
)

// requestClass classifies requests by the nodes that they need.
type requestClass uint8

const (
	isWrite  requestClass = iota // goes through the log
	isGlobal                     // a read that needs a majority
	isLocal                      // needs no other node
)

// verbRows returns a request for each verb, and for each option that affects which
// nodes it needs.
func verbRows() map[string]struct {
	req *doozerpb.Request
	row requestClass
} {
	type r = struct {
		req *doozerpb.Request
		row requestClass
	}
	get := func(m *doozerpb.GetRequest) *doozerpb.Request {
		return &doozerpb.Request{Op: &doozerpb.Request_Get{Get: m}}
	}
	stat := func(m *doozerpb.StatRequest) *doozerpb.Request {
		return &doozerpb.Request{Op: &doozerpb.Request_Stat{Stat: m}}
	}
	list := func(m *doozerpb.ListRequest) *doozerpb.Request {
		return &doozerpb.Request{Op: &doozerpb.Request_List{List: m}}
	}
	rev := func(m *doozerpb.RevRequest) *doozerpb.Request {
		return &doozerpb.Request{Op: &doozerpb.Request_Rev{Rev: m}}
	}
	return map[string]r{
		"get": {get(&doozerpb.GetRequest{Path: "/a"}), isGlobal}, "get local": {get(&doozerpb.GetRequest{Path: "/a", Local: true}), isLocal},
		"get at": {get(&doozerpb.GetRequest{Path: "/a", Rev: 1}), isLocal},
		"set":    {setReq(0, "/a", "v"), isWrite},
		"set if": {&doozerpb.Request{
			Op: &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: "/a", If: &doozerpb.If{Kind: doozerpb.If_UNCHANGED, Rev: 1 << 62}}},
		}, isWrite},
		"del":       {&doozerpb.Request{Op: &doozerpb.Request_Del{Del: &doozerpb.DelRequest{Path: "/a"}}}, isWrite},
		"txn":       {&doozerpb.Request{Op: &doozerpb.Request_Txn{Txn: &doozerpb.TxnRequest{Ops: []*doozerpb.Op{{Path: "/a"}}}}}, isWrite},
		"txn check": {&doozerpb.Request{Op: &doozerpb.Request_Txn{Txn: &doozerpb.TxnRequest{Conditions: []*doozerpb.Condition{{Path: "/a"}}}}}, isWrite},
		"stat":      {stat(&doozerpb.StatRequest{Path: "/a"}), isGlobal}, "stat local": {stat(&doozerpb.StatRequest{Path: "/a", Local: true}), isLocal},
		"stat at":  {stat(&doozerpb.StatRequest{Path: "/a", Rev: 1}), isLocal},
		"list dir": {list(&doozerpb.ListRequest{Dir: "/"}), isGlobal}, "list dir local": {list(&doozerpb.ListRequest{Dir: "/", Local: true}), isLocal},
		"list glob": {list(&doozerpb.ListRequest{Glob: "/**"}), isGlobal}, "list glob at": {list(&doozerpb.ListRequest{Glob: "/**", Rev: 1}), isLocal},
		"rev": {rev(&doozerpb.RevRequest{}), isGlobal}, "rev local": {rev(&doozerpb.RevRequest{Local: true}), isLocal},
		"nop":      {&doozerpb.Request{Op: &doozerpb.Request_Nop{Nop: &doozerpb.NopRequest{}}}, isWrite},
		"register": {&doozerpb.Request{Op: &doozerpb.Request_Register{Register: &doozerpb.RegisterRequest{}}}, isWrite},
		"self":     {&doozerpb.Request{Op: &doozerpb.Request_Self{Self: &doozerpb.SelfRequest{}}}, isLocal},
		"await":    {&doozerpb.Request{Op: &doozerpb.Request_Await{Await: &doozerpb.AwaitRequest{Glob: "/**", Before: 1}}}, isLocal},
		"status":   {&doozerpb.Request{Op: &doozerpb.Request_Status{Status: &doozerpb.StatusRequest{}}}, isLocal},
	}
}

// TestVerbsUnderFaults tests every verb with every option under every fault of a
// node. Do and the unary RPC must return the same documented code. The test fails
// if a verb has no row.
func TestVerbsUnderFaults(t *testing.T) {
	verbs := map[string]bool{}
	for _, r := range verbRows() {
		verbs[fmt.Sprintf("%T", r.req.Op)] = true
	}
	if want := (&doozerpb.Request{}).ProtoReflect().Descriptor().Oneofs().Get(0).Fields().Len(); len(verbs) != want {
		t.Errorf("%d of %d verbs have rows", len(verbs), want)
	}
	const ok = doozerpb.Code_OK
	for name, f := range map[string]struct {
		spoil func(*node)
		codes [3]doozerpb.Code // by row
	}{
		"well":       {func(*node) {}, [3]doozerpb.Code{ok, ok, ok}},
		"no quorum":  {failing(consensus.ErrDeadline), [3]doozerpb.Code{doozerpb.Code_NO_QUORUM, doozerpb.Code_NO_QUORUM, ok}},
		"overloaded": {failing(consensus.ErrOverloaded), [3]doozerpb.Code{doozerpb.Code_OVERLOADED, doozerpb.Code_OVERLOADED, ok}},
		"stopped":    {failing(consensus.ErrStopped), [3]doozerpb.Code{doozerpb.Code_STOPPING, doozerpb.Code_STOPPING, ok}},
		"too large":  {failing(consensus.ErrTooLarge), [3]doozerpb.Code{doozerpb.Code_TOO_LARGE, doozerpb.Code_TOO_LARGE, ok}},
		"odd":        {failing(errors.New("odd")), [3]doozerpb.Code{doozerpb.Code_INTERNAL, doozerpb.Code_INTERNAL, ok}},
		"lost": {func(n *node) { n.c.set(func(f *fakeConsensus) { f.loseWith = consensus.ErrUnknown }) },
			[3]doozerpb.Code{doozerpb.Code_UNKNOWN_OUTCOME, ok, ok}},
		"quarantined": {func(n *node) { n.machine.SetQuarantine("x") },
			[3]doozerpb.Code{doozerpb.Code_QUARANTINED, doozerpb.Code_QUARANTINED, doozerpb.Code_QUARANTINED}},
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t, quota.Limits{})
			ctx := testContext(t)
			d := openDo(t, n)
			d.do(setReq(0, "/a", "v")) // wait until the stream is open
			unary := func(r *doozerpb.Request) doozerpb.Code {
				if _, ok := r.Op.(*doozerpb.Request_Status); ok {
					_, err := n.client.Status(ctx, &doozerpb.StatusRequest{})
					code, _ := codeOf(err)
					return code
				}
				return unaryDo(ctx, n.client, r).GetError().GetCode()
			}
			stream := func(r *doozerpb.Request) doozerpb.Code { return d.do(r)[0].GetError().GetCode() }
			for what, r := range verbRows() {
				for way, do := range map[string]func(*doozerpb.Request) doozerpb.Code{"Do": stream, "unary": unary} {
					n.c.set(func(c *fakeConsensus) { c.fail, c.loseWith = nil, nil })
					n.set(t, "/a", "v") // a previous request may have deleted it
					f.spoil(n)
					if got := do(r.req); got != f.codes[r.row] {
						t.Errorf("%s by %s: %v, want %v", what, way, got, f.codes[r.row])
					}
				}
			}
		})
	}
}

func failing(err error) func(*node) {
	return func(n *node) { n.c.set(func(f *fakeConsensus) { f.fail = err }) }
}

// otherLimits are the limits of package admission, which TestConnLimits and TestHandshakeLimit
// reach, the Memory of package quota's tests, and the limits that only grpc enforces and tests.
var otherLimits = "Memory Conns Handshakes Window KeepaliveTime KeepaliveTimeout MinPing"

// TestEveryLimit reaches each limit and checks the effect that quota.Limits documents.
// The test fails if a limit has no row.
func TestEveryLimit(t *testing.T) {
	rows := map[string]func(*testing.T){
		"MaxValue":         limitMaxValue,
		"MaxCommand":       limitMaxCommand,
		"DefaultTimeout":   limitDefaultTimeout,
		"MaxTimeout":       limitMaxTimeout,
		"StreamRequests":   TestDoBounds,
		"StreamBytes":      TestDoOneLargeRequest,
		"MessageBytes":     limitMessageBytes,
		"PageEntries":      TestListPages,
		"State":            TestListLetsApplyIn,
		"RevWaiters":       limitRevWaiters,
		"Watchers":         limitWatchers,
		"GlobCost":         TestShareOfGlobs,
		"ResponseBytes":    TestUnreadResponses,
		"ResponseStall":    TestStalledConnection,
		"RequestBytes":     TestUnfinishedRequests,
		"Proposals":        TestShares,
		"ProposalBytes":    TestShareOfBytes,
		"ProposalSteps":    limitProposalSteps,
		"Calls":            limitCalls,
		"Backups":          limitBackups,
		"BackupStall":      limitBackupStall,
		"WatchEvents":      TestWatchStalled,
		"WatchBytes":       TestWatchStalled,
		"HubBytes":         TestWatchStalled,
		"WatchProgress":    limitProgress,
		"MinWatchProgress": limitProgress,
		"ConnStreams":      limitConnStreams,
		"MaxMessage":       TestMessageLimit,
		"HandshakeTimeout": limitHandshake,
	}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[quota.Limits]()) {
		if fn := rows[f.Name]; fn != nil {
			t.Run(f.Name, fn)
		} else if !strings.Contains(otherLimits, f.Name) {
			t.Errorf("%s has no row", f.Name)
		}
	}
}

func limitMaxValue(t *testing.T) {
	n := start(t, quota.Limits{MaxValue: 3})
	ctx := testContext(t)
	if _, err := n.client.Set(ctx, &doozerpb.SetRequest{Path: "/a", Value: []byte("abc")}); err != nil {
		t.Error(err)
	}
	_, err := n.client.Set(ctx, &doozerpb.SetRequest{Path: "/a", Value: []byte("abcd")})
	wantCode(t, err, doozerpb.Code_TOO_LARGE)
}

func limitMaxCommand(t *testing.T) {
	n := start(t, quota.Limits{MaxCommand: 1000})
	ctx := testContext(t)
	ops := []*doozerpb.Op{{Path: "/a", Value: fill(450)}, {Path: "/b", Value: fill(450)}}
	if _, err := n.client.Txn(ctx, &doozerpb.TxnRequest{Ops: ops[:1]}); err != nil {
		t.Error(err)
	}
	_, err := n.client.Txn(ctx, &doozerpb.TxnRequest{Ops: ops})
	wantCode(t, err, doozerpb.Code_TOO_LARGE)
}

func limitDefaultTimeout(t *testing.T) {
	d := openDo(t, start(t, quota.Limits{DefaultTimeout: time.Millisecond}))
	if r := d.do(getAtReq(1, "/a", 99))[0]; r.GetError().GetCode() != doozerpb.Code_DEADLINE {
		t.Errorf("got %v", r)
	}
}

func limitMaxTimeout(t *testing.T) {
	d := openDo(t, start(t, quota.Limits{MaxTimeout: time.Millisecond}))
	r := getAtReq(1, "/a", 99)
	r.TimeoutMs = 1 << 31
	if r := d.do(r)[0]; r.GetError().GetCode() != doozerpb.Code_DEADLINE {
		t.Errorf("got %v", r)
	}
}

func limitMessageBytes(t *testing.T) {
	n := start(t, quota.Limits{MessageBytes: 1000})
	for i := range 10 {
		n.set(t, fmt.Sprintf("/%d", i), strings.Repeat("v", 400))
	}
	if got, _, pages := listAll(t, n, &doozerpb.ListRequest{Glob: "/*", Values: true}); len(got) != 10 || pages != 4 {
		t.Errorf("%d files in %d messages", len(got), pages)
	}
}

func limitRevWaiters(t *testing.T) {
	n := start(t, quota.Limits{RevWaiters: 1})
	d := openDo(t, n)
	d.send(getAtReq(1, "/a", 1))
	poll.Until(t, "the first to wait", func() bool { return n.hub.RevWaiters() == 1 })
	if r := d.do(getAtReq(2, "/a", 2))[0]; r.GetError().GetCode() != doozerpb.Code_OVERLOADED || r.GetError().GetRetryMs() == 0 {
		t.Errorf("got %v", r)
	}
	n.set(t, "/a", "v")
	if r := d.recv(1)[0]; r.Tag != 1 || r.GetGet().GetFile().GetRev() != 1 {
		t.Errorf("got %v", r)
	}
}

func limitWatchers(t *testing.T) {
	n := start(t, quota.Limits{Watchers: 1})
	runDirect(t, n, &doozerpb.WatchRequest{Glob: "/**"}).next()
	if e := <-runDirect(t, n, &doozerpb.WatchRequest{Glob: "/**"}).end; e.GetCode() != doozerpb.Code_OVERLOADED || e.RetryMs == 0 {
		t.Errorf("got %v", e)
	}
}

func limitProgress(t *testing.T) {
	l := quota.Limits{WatchProgress: 2 * time.Millisecond, MinWatchProgress: time.Millisecond}
	n := start(t, l)
	for _, ms := range []uint32{0, 1} {
		d := runDirect(t, n, &doozerpb.WatchRequest{Glob: "/**", ProgressMs: ms})
		for range 3 {
			if m := d.next(); m.GetKind() != doozerpb.WatchResponse_PROGRESS {
				t.Errorf("got %v", m)
			}
		}
	}
	l = quota.Limits{}.OrDefault()
	if l.Progress(0) != l.WatchProgress || l.Progress(1) != l.MinWatchProgress || l.Progress(5000) != 5*time.Second {
		t.Error("wrong progress intervals")
	}
}

func limitConnStreams(t *testing.T) {
	n := start(t, quota.Limits{ConnStreams: 1})
	d := openDo(t, n)
	d.do(setReq(1, "/a", "")) // wait until the stream is open
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	if _, err := n.client.Self(ctx, &doozerpb.SelfRequest{}); status.Code(err) != codes.DeadlineExceeded {
		t.Errorf("a second call of one connection: %v", err)
	}
}

func limitHandshake(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	startOn(t, quota.Limits{HandshakeTimeout: 10 * time.Millisecond}, lis)
	c, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetReadDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a silent connection stays open: %v", err)
	}
}

// Pages of a past rev show exactly that rev, even if the store changes between
// them. If the rev drops out of the history, the stream ends with TOO_LATE.
func TestListUnderWrites(t *testing.T) {
	for seed := range uint64(20) {
		l := tinyLimits()
		n := start(t, l)
		rng := rand.New(rand.NewPCG(seed, 5))
		n.configure(t, store.Config{History: 40 + int64(seed)*20})
		rev := n.randomWrites(t, rng, 60)
		want := map[string]string{}
		n.machine.View(func(st *store.Store) {
			g, _ := store.CompileGlob("/?/*")
			st.Find(g, &store.Scan{Rev: rev}, func(e *store.Event) bool { want[e.Path()] = string(e.Value()); return true })
		})
		st, err := n.client.List(testContext(t), &doozerpb.ListRequest{Glob: "/?/*", Rev: rev, Values: true})
		if err != nil {
			t.Fatal(err)
		}
		last := ""
		got := 0
		for {
			m, err := st.Recv()
			if err == io.EOF {
				if got != len(want) {
					t.Errorf("seed %d: %d files of %d", seed, got, len(want))
				}
				break
			}
			if err != nil {
				wantCode(t, err, doozerpb.Code_TOO_LATE)
				break
			}
			for _, f := range m.Files {
				if v, ok := want[f.Path]; !ok || v != string(f.Value) || f.Path <= last || m.Rev != rev {
					t.Fatalf("seed %d: %v after %s, at %d of %d", seed, f, last, m.Rev, rev)
				}
				last = f.Path
				got++
			}
			n.randomWrites(t, rng, rng.IntN(20))
		}
	}
}

// A watch that is repeatedly canceled and resumed after the last received rev
// receives the same events as an uninterrupted watch.
func TestWatchCuts(t *testing.T) {
	for seed := range uint64(8) {
		n := start(t, tinyLimits())
		rng := rand.New(rand.NewPCG(seed, 6))
		n.randomWrites(t, rng, 20)
		req := &doozerpb.WatchRequest{Glob: []string{"/**", "/a/*", "/?/3"}[seed%3], From: 1, ProgressMs: 1}
		whole := newRecording(t, n, req)
		last := int64(0)
		for cuts := 0; cuts < 30 || last < n.machine.Rev(); cuts++ {
			if cuts < 30 {
				n.randomWrites(t, rng, rng.IntN(8))
			}
			d := runDirect(t, n, req)
			for k := range 1 + rng.IntN(5) {
				m := d.next()
				if k == 0 && whole.messages > 0 {
					if m.Rev != last {
						t.Fatalf("seed %d: the watch begins after %d, want %d", seed, m.Rev, last)
					}
					continue // the first message after resuming repeats the progress
				}
				whole.record(m)
				last = max(whole.mark, whole.sent)
			}
			req.From = last + 1
		}
		whole.reliable()
		whole.sameTree(last)
	}
}
