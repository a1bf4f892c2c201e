package server

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	reflectpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
)

// startKeyed runs a node of a cluster with keys. Each identity in rules has its own
// name as its token.
func startKeyed(t testing.TB, limits quota.Limits, rules map[string]string) *node {
	t.Helper()
	n := startOn(t, limits, bufconn.Listen(1<<20), func(c *Config) {
		c.Credentials.Identify = func(credentials.AuthInfo) access.ProvenCredentials { return access.ProvenCredentials{} }
	})
	for name, text := range rules {
		n.rule(t, name, text)
	}
	return n
}

// rule writes an access rule as the node itself would. An empty text deletes the
// rule.
func (n *node) rule(t testing.TB, name, text string) int64 {
	t.Helper()
	r := n.apply(t, ruleCommand(name, text))
	if r.Err != nil {
		t.Fatalf("rule %s: %v", name, r.Err)
	}
	return r.Rev
}

func ruleCommand(name, text string) store.Command {
	op := store.Op{Path: access.Dir + "/" + name, Del: text == ""}
	if text != "" {
		op.Value = []byte("token " + access.HashToken(name) + "\n" + text)
	}
	return store.Command{Kind: store.System, Ops: []store.Op{op}}
}

// bearerToken is a token that is sent with each call.
type bearerToken string

func (s bearerToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(s)}, nil
}

func (bearerToken) RequireTransportSecurity() bool { return false }

// as returns a connection that presents the token of name, or no token if name is
// "".
func (n *node) as(name string) *grpc.ClientConn {
	if name == "" {
		return n.dial()
	}
	return n.dial(grpc.WithPerRPCCredentials(bearerToken(name)))
}

func (n *node) clientAs(name string) doozerpb.DoozerClient {
	return doozerpb.NewDoozerClient(n.as(name))
}

// TestIdentity: the history has the caller's identity as the author of a change,
// and the status shows the tree's hash only to an admin.
func TestIdentity(t *testing.T) {
	n := startKeyed(t, quota.Limits{}, map[string]string{"web": "write /app/**", "ops": "admin"})
	ctx := testContext(t)
	web, ops := n.clientAs("web"), n.clientAs("ops")
	if _, err := web.Set(ctx, &doozerpb.SetRequest{Path: "/app/a", Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	got, err := web.Get(ctx, &doozerpb.GetRequest{Path: "/app/a"})
	if err != nil || got.File.Author != "web" {
		t.Errorf("the author of a change: %v, %v", got, err)
	}
	if self, err := web.Self(ctx, &doozerpb.SelfRequest{}); err != nil || self.Identity != "web" || self.Rights != nil {
		t.Errorf("self: %v, %v", self, err)
	}
	for who, want := range map[doozerpb.DoozerClient]*doozerpb.Rights{
		web: {Readable: []string{"/app"}, Writable: []string{"/app/**"}},
		ops: {Readable: []string{"/"}, Writable: []string{"/**"}},
	} {
		if self, err := who.Self(ctx, &doozerpb.SelfRequest{Rights: true}); err != nil || !proto.Equal(self.Rights, want) {
			t.Errorf("self: %v, %v; want the rights %v", self, err, want)
		}
	}
	for who, whole := range map[string]doozerpb.DoozerClient{"web": web, "ops": ops} {
		if st, err := whole.Status(ctx, &doozerpb.StatusRequest{}); err != nil || (st.Hash != 0) != (who == "ops") {
			t.Errorf("the tree's hash for %s: %v, %v", who, st, err)
		}
	}
	_, err = n.client.Self(ctx, &doozerpb.SelfRequest{})
	wantCode(t, err, doozerpb.Code_DENIED)
	_, err = n.clientAs("nobody").Self(ctx, &doozerpb.SelfRequest{})
	if e := wantCode(t, err, doozerpb.Code_DENIED); !strings.Contains(e.Message, access.HashToken("nobody")) {
		t.Errorf("with an unknown token: %v", e)
	}
}

// TestAdminsChangeRules: admins change rules with the ordinary requests. Rejected
// changes have no effect.
func TestAdminsChangeRules(t *testing.T) {
	n := startKeyed(t, quota.Limits{}, map[string]string{"ops": "admin", "web": "write /**"})
	ctx := testContext(t)
	ops, web := n.clientAs("ops"), n.clientAs("web")
	set := func(c doozerpb.DoozerClient, path, value string) error {
		_, err := c.Set(ctx, &doozerpb.SetRequest{Path: path, Value: []byte(value)})
		return err
	}
	token := func(name string) string { return "token " + access.HashToken(name) + "\n" }
	if err := set(ops, "/ctl/access/api", token("api")+"read /a\n"); err != nil {
		t.Fatal(err)
	}
	if _, err := n.clientAs("api").Stat(ctx, &doozerpb.StatRequest{Path: "/a"}); err == nil {
		t.Error("/a exists")
	} else {
		wantCode(t, err, doozerpb.Code_NOENT)
	}
	before := n.machine.Rev()
	wantCode(t, set(web, "/ctl/access/web", token("web")+"admin\n"), doozerpb.Code_DENIED)
	wantCode(t, set(ops, "/ctl/node/1/addr", "h:1"), doozerpb.Code_READ_ONLY)
	for value, want := range map[string]string{
		token("x") + "reed /a":      "line 2",
		token("web") + "read /a":    "two rules would have the line",
		token("api") + "read /api2": "api and x",
	} {
		if e := wantCode(t, set(ops, "/ctl/access/x", value), doozerpb.Code_BAD_REQUEST); !strings.Contains(e.Message, want) {
			t.Errorf("%q: %v", value, e)
		}
	}
	_, err := ops.Del(ctx, &doozerpb.DelRequest{Path: "/ctl/access/ops"})
	if e := wantCode(t, err, doozerpb.Code_BAD_REQUEST); !strings.Contains(e.Message, "last admin") {
		t.Errorf("the last admin removed itself: %v", e)
	}
	_, err = ops.Txn(ctx, &doozerpb.TxnRequest{Ops: []*doozerpb.Op{{Path: "/ctl/access/y", Value: []byte("read /a")}, {Path: "/b"}}})
	if e := wantCode(t, err, doozerpb.Code_BAD_REQUEST); !strings.Contains(e.Message, "together") {
		t.Errorf("a transaction with rules and other files: %v", e)
	}
	if n.machine.Rev() != before {
		t.Error("a rejected write changed the state")
	}
}

// TestRulesChangeInFlight: a write is checked again if the rules change between its
// check and its application. So a change of the rules takes effect for all later
// writes.
func TestRulesChangeInFlight(t *testing.T) {
	n := startKeyed(t, quota.Limits{}, map[string]string{"web": "write /**", "api": "write /**"})
	ctx := testContext(t)
	n.c.set(func(f *fakeConsensus) { f.held = true })
	change := ruleCommand("web", "read /**")
	changed := make(chan any, 1)
	n.c.Propose(&consensus.Proposal{Data: change.Append(nil), Done: func(r any, err error) { changed <- r }})
	errs := map[string]chan error{}
	for i, name := range []string{"web", "api"} {
		c := n.clientAs(name)
		err := make(chan error, 1)
		errs[name] = err
		go func() {
			_, e := c.Set(ctx, &doozerpb.SetRequest{Path: "/" + name})
			err <- e
		}()
		poll.Until(t, "the write to be proposed", func() bool { n.c.mu.Lock(); defer n.c.mu.Unlock(); return len(n.c.pending) == i+2 })
	}
	n.c.set(func(f *fakeConsensus) { f.held = false })
	wantCode(t, <-errs["web"], doozerpb.Code_DENIED)
	if err := <-errs["api"]; err != nil {
		t.Errorf("a write that is still permitted: %v", err)
	}
	if _, err := n.clientAs("api").Get(ctx, &doozerpb.GetRequest{Path: "/web"}); err == nil {
		t.Error("the forbidden write was applied")
	}
	<-changed
}

// TestWatchesEndWithTheRight: if a rule change forbids a watch, the watch ends
// without delivering any later event. This applies to Watch and Watches, whether
// the watch is live or reads the history.
func TestWatchesEndWithTheRight(t *testing.T) {
	n := startKeyed(t, quota.Limits{}, map[string]string{"web": "read /a/**"})
	ctx := testContext(t)
	web := n.clientAs("web")
	one, err := web.Watch(ctx, &doozerpb.WatchRequest{Glob: "/a/**"})
	if err != nil {
		t.Fatal(err)
	}
	many, err := web.Watches(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for id, glob := range []string{"/a/**", "/a/x", "/b/**"} {
		open := &doozerpb.WatchesRequest_Open{Id: uint64(id + 1), Watch: &doozerpb.WatchRequest{Glob: glob}}
		if err := many.Send(&doozerpb.WatchesRequest{Open: []*doozerpb.WatchesRequest_Open{open}}); err != nil {
			t.Fatal(err)
		}
	}
	got := map[uint64]string{} // the messages to each watch
	next := func(until int) {
		for told := 0; told < until; {
			m, err := many.Recv()
			if err != nil {
				t.Fatal(err)
			}
			for _, x := range m.Told {
				for _, id := range x.Ids {
					text := x.Kind.String()
					if x.Error != nil {
						text = x.Error.Code.String()
					}
					for _, e := range x.Events {
						text += " " + e.Path
					}
					if text != "PROGRESS" || got[id] == "" {
						got[id] += text + ";"
						told++
					}
				}
			}
		}
	}
	if _, err := one.Recv(); err != nil {
		t.Fatal(err)
	}
	next(3)
	n.set(t, "/a/x", "1")
	if m, err := one.Recv(); err != nil || len(m.Events) != 1 {
		t.Fatalf("a permitted event: %v, %v", m, err)
	}
	next(2)
	n.rule(t, "web", "read /b/**")
	n.set(t, "/a/x", "2")
	for err = nil; err == nil; {
		var m *doozerpb.WatchResponse
		m, err = one.Recv()
		if len(m.GetEvents()) > 0 {
			t.Fatalf("an event after the change of the rules: %v", m)
		}
	}
	wantCode(t, err, doozerpb.Code_DENIED)
	next(2)
	want := map[uint64]string{1: "PROGRESS;EVENTS /a/x;DENIED;", 2: "PROGRESS;EVENTS /a/x;DENIED;", 3: "DENIED;"}
	for id, text := range want {
		if got[id] != text {
			t.Errorf("watch %d received %s, want %s", id, got[id], text)
		}
	}
}

// TestAwaitEndsWithTheRight: a waiter for a lock fails when it loses the right to
// read the lock.
func TestAwaitEndsWithTheRight(t *testing.T) {
	n := startKeyed(t, quota.Limits{}, map[string]string{"web": "read /lock/**"})
	ctx := testContext(t)
	n.set(t, "/lock/1", "")
	own := n.set(t, "/lock/2", "")
	ended := make(chan error, 1)
	c := n.clientAs("web")
	go func() {
		_, err := c.Await(ctx, &doozerpb.AwaitRequest{Glob: "/lock/*", Before: own, WaitMs: 1 << 20})
		ended <- err
	}()
	poll.Until(t, "the waiter", func() bool { return n.hub.Len() == 1 })
	n.rule(t, "web", "read /b")
	n.set(t, "/lock/1", "again")
	wantCode(t, <-ended, doozerpb.Code_DENIED)
}

// TestClientIDsBelongToIdentities: a client id of another identity doesn't reveal
// that identity's results.
func TestClientIDsBelongToIdentities(t *testing.T) {
	n := startKeyed(t, quota.Limits{}, map[string]string{"web": "write /**", "api": "write /**"})
	ctx := testContext(t)
	web, api := n.clientAs("web"), n.clientAs("api")
	reg, err := web.Register(ctx, &doozerpb.RegisterRequest{})
	if err != nil {
		t.Fatal(err)
	}
	id := &doozerpb.WriteId{Client: reg.Client, Seq: 1, Ack: 1}
	_, err = api.Set(ctx, &doozerpb.SetRequest{Path: "/api", Id: id})
	wantCode(t, err, doozerpb.Code_CLIENT_EXPIRED)
	if _, err = web.Set(ctx, &doozerpb.SetRequest{Path: "/web", Id: id}); err != nil {
		t.Fatal(err)
	}
	if _, err = web.Get(ctx, &doozerpb.GetRequest{Path: "/web"}); err != nil {
		t.Errorf("the write was lost: %v", err)
	}
}

// TestOpenStreamsLoseRights: if a caller loses its rights, requests on its open Do
// stream fail too.
func TestOpenStreamsLoseRights(t *testing.T) {
	n := startKeyed(t, quota.Limits{}, map[string]string{"web": "write /**"})
	ctx := testContext(t)
	stream, err := n.clientAs("web").Do(ctx)
	if err != nil {
		t.Fatal(err)
	}
	send := func(one *doozerpb.Request) doozerpb.Code {
		if err := stream.Send(&doozerpb.DoRequest{Requests: []*doozerpb.Request{one}}); err != nil {
			t.Fatal(err)
		}
		answer, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		return answer.Responses[0].GetError().GetCode()
	}
	r := rand.New(rand.NewPCG(1, 1))
	ask := func(m protoreflect.MethodDescriptor) (doozerpb.Code, bool) {
		one := &doozerpb.Request{}
		op := one.ProtoReflect().Descriptor().Fields().ByName(protoreflect.Name(strings.ToLower(string(m.Name()))))
		if op == nil {
			return 0, false
		}
		req, _ := newRequest(r, m)
		one.ProtoReflect().Set(op, protoreflect.ValueOfMessage(req.ProtoReflect()))
		return send(one), true
	}
	if code, _ := ask(requestsOf()[0]); code == doozerpb.Code_DENIED {
		t.Fatal("denied while there is a rule")
	}
	n.rule(t, "web", "")
	for _, m := range requestsOf() {
		for range 10 {
			code, asked := ask(m)
			if ill := code == doozerpb.Code_BAD_REQUEST || code == doozerpb.Code_READ_ONLY; asked && !ill && code != doozerpb.Code_DENIED {
				t.Errorf("%s without a rule: %v", m.Name(), code)
			}
		}
	}
	// A random Rev always has a glob, which is checked separately.
	plain := &doozerpb.Request{Op: &doozerpb.Request_Rev{Rev: &doozerpb.RevRequest{}}}
	if code := send(plain); code != doozerpb.Code_DENIED {
		t.Errorf("Rev without a glob or a rule: %v", code)
	}
}

// TestReflectionIsForKnownCallers: unknown callers can't use reflection. Its only
// check is its row in entries.
func TestReflectionIsForKnownCallers(t *testing.T) {
	n := startKeyed(t, quota.Limits{}, map[string]string{"web": "read /a"})
	ctx := testContext(t)
	for name, want := range map[string]codes.Code{"web": codes.OK, "": codes.PermissionDenied, "stranger": codes.PermissionDenied} {
		stream, err := reflectpb.NewServerReflectionClient(n.as(name)).ServerReflectionInfo(ctx)
		if err != nil {
			t.Fatal(err)
		}
		_ = stream.Send(&reflectpb.ServerReflectionRequest{MessageRequest: &reflectpb.ServerReflectionRequest_ListServices{}}) // Recv returns the error
		if _, err = stream.Recv(); status.Code(err) != want {
			t.Errorf("as %q: %v", name, err)
		}
	}
}
