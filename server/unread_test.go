package server

import (
	"context"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
)

// slowAs is like as, with a small, fixed window. So the node keeps most of a large
// response that the client does not read.
func (n *node) slowAs(name string) *grpc.ClientConn {
	return n.dial(grpc.WithPerRPCCredentials(bearerToken(name)), grpc.WithStaticStreamWindowSize(64<<10))
}

// sendOnly starts a call and never reads its responses.
func sendOnly(ctx context.Context, t *testing.T, conn *grpc.ClientConn, method string, req any) {
	t.Helper()
	st, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err == nil {
		err = st.SendMsg(req)
	}
	if err == nil {
		err = st.CloseSend()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// largeFile starts a node that has room for one unread response with the file /a per
// identity. get reads that file.
func largeFile(t *testing.T, stall time.Duration) (n *node, get func(who string, limit time.Duration) error) {
	n = startKeyed(t, quota.Limits{ResponseBytes: 300 << 10, ResponseStall: stall}, map[string]string{"web": "write /**", "api": "write /**"})
	n.set(t, "/a", string(fill(200<<10)))
	clients := map[string]doozerpb.DoozerClient{"web": n.clientAs("web"), "api": n.clientAs("api")}
	return n, func(who string, limit time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		_, err := clients[who].Get(ctx, &doozerpb.GetRequest{Path: "/a"})
		return err
	}
}

// TestUnreadResponses: an unread response of any method makes further large responses
// of its identity wait, until its call or connection ends. Small responses and other
// identities don't wait.
func TestUnreadResponses(t *testing.T) {
	get := &doozerpb.GetRequest{Path: "/a"}
	snapshot := &doozerpb.WatchRequest{Glob: "/a", Snapshot: true}
	list := &doozerpb.ListRequest{Glob: "/a", Values: true}
	type begin func(context.Context, *testing.T, *node) (end func())
	call := func(method string, req any) begin {
		return func(ctx context.Context, t *testing.T, n *node) func() {
			sendOnly(ctx, t, n.slowAs("web"), method, req)
			return func() {}
		}
	}
	local := func(run func(ctx context.Context, l InProcessAPI, stall func() error) error) begin {
		return func(ctx context.Context, _ *testing.T, n *node) func() {
			ctx = WithCaller(ctx, &net.TCPAddr{}, nil, "Bearer web")
			done := make(chan error)
			go func() { done <- run(ctx, n.InProcessAPI(), func() error { <-ctx.Done(); return ctx.Err() }) }()
			return func() { <-done }
		}
	}
	for name, begin := range map[string]begin{
		"Get":     call(doozerpb.Doozer_Get_FullMethodName, get),
		"List":    call(doozerpb.Doozer_List_FullMethodName, list),
		"Log":     call(doozerpb.Doozer_Log_FullMethodName, &doozerpb.LogRequest{Glob: "/a"}),
		"Do":      call(doozerpb.Doozer_Do_FullMethodName, &doozerpb.DoRequest{Requests: []*doozerpb.Request{{Op: &doozerpb.Request_Get{Get: get}}}}),
		"Watch":   call(doozerpb.Doozer_Watch_FullMethodName, snapshot),
		"Watches": call(doozerpb.Doozer_Watches_FullMethodName, &doozerpb.WatchesRequest{Open: []*doozerpb.WatchesRequest_Open{{Id: 1, Watch: snapshot}}}),
		"closed connection": func(_ context.Context, t *testing.T, n *node) func() {
			conn := n.slowAs("web")
			sendOnly(t.Context(), t, conn, doozerpb.Doozer_Get_FullMethodName, get)
			return func() { conn.Close() }
		},
		"List on another port": local(func(ctx context.Context, l InProcessAPI, stall func() error) error {
			return l.List(ctx, list, func(*doozerpb.ListResponse) error { return stall() })
		}),
		"Watch on another port": local(func(ctx context.Context, l InProcessAPI, stall func() error) error {
			return l.Watch(ctx, snapshot, func(m *doozerpb.WatchResponse) error {
				if len(m.Events) == 0 {
					return nil
				}
				return stall()
			})
		}),
	} {
		t.Run(name, func(t *testing.T) {
			n, read := largeFile(t, time.Hour)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			end := begin(ctx, t, n)
			probe := n.admission.NewReservation(WithCaller(t.Context(), &net.TCPAddr{}, nil, "Bearer web"))
			waited := make(chan error, 1)
			poll.Until(t, "a further response to wait", func() bool {
				go func() { waited <- read("web", testTimeout) }()
				poll.Until(t, "the response to arrive or wait", func() bool { return len(waited) > 0 || probe.BlocksOthers() })
				select {
				case <-waited:
					return false
				case <-time.After(10 * time.Millisecond):
					return true
				}
			})
			if err := read("api", testTimeout); err != nil {
				t.Errorf("another identity: %v", err)
			}
			if e := openDoAs(t, n, "web").do(setReq(1, "/b", "v"))[0].GetError(); e != nil {
				t.Errorf("a small response: %v", e)
			}
			cancel()
			end()
			if err := <-waited; err != nil {
				t.Errorf("afterwards: %v", err)
			}
		})
	}
}

// TestStalledConnection: a program that reads nothing loses its connection once it
// blocks other programs of its identity, which then continue.
func TestStalledConnection(t *testing.T) {
	const stall = 50 * time.Millisecond
	n, read := largeFile(t, stall)
	conn := n.slowAs("web")
	sendOnly(t.Context(), t, conn, doozerpb.Doozer_Get_FullMethodName, &doozerpb.GetRequest{Path: "/a"})
	// grpc lets calls use a connection just before it reports it as ready.
	poll.Until(t, "the connection to be ready", func() bool { return conn.GetState() == connectivity.Ready })
	brief, cancel := context.WithTimeout(t.Context(), 3*stall)
	defer cancel()
	if conn.WaitForStateChange(brief, connectivity.Ready) {
		t.Error("a connection that blocks nothing was closed")
	}
	poll.Until(t, "the connection to be closed", func() bool {
		if err := read("web", testTimeout); err != nil {
			t.Fatal(err)
		}
		return conn.GetState() != connectivity.Ready
	})
}
