package admission

import (
	"context"
	"errors"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// endlessConn is a connection whose client never stops sending.
type endlessConn struct{ net.Conn }

func (endlessConn) Read(p []byte) (int, error) { return len(p), nil }
func (endlessConn) Close() error               { return nil }

// unknownCaller returns a Controller, and the context of a call whose caller has no rule. The
// caller has a certificate with the given names.
func unknownCaller(t *testing.T, limits quota.Limits, names ...string) (*Controller, context.Context) {
	ac, _, _ := newTestController(t, limits, nil)
	ac.cfg.Identify = func(credentials.AuthInfo) access.ProvenCredentials { return access.ProvenCredentials{Names: names} }
	conn := newCountedConn(endlessConn{}, nil, func() {})
	t.Cleanup(func() { conn.Close() })
	return ac, peer.NewContext(t.Context(), &peer.Peer{AuthInfo: connInfo{conn: conn}})
}

// idleStream is a stream whose messages are complete, and empty.
type idleStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s idleStream) Context() context.Context { return s.ctx }
func (idleStream) RecvMsg(any) error          { return nil }

// An unknown caller may send maxUnknownBytes, and as much again once grpc no longer keeps them.
func TestBytesOfAnUnknownCaller(t *testing.T) {
	ac, ctx := unknownCaller(t, quota.Limits{})
	send := func() error {
		_, err := connOf(ctx).Read(make([]byte, maxUnknownBytes))
		return err
	}
	const probe = healthpb.Health_Watch_FullMethodName
	call, err := ac.Tap(ctx, &tap.Info{FullMethodName: probe})
	if err := errors.Join(err, send()); err != nil {
		t.Fatalf("the first message: %v", err)
	}

	receive := func(_ any, s grpc.ServerStream) error { return s.RecvMsg(nil) }
	err = ac.Stream(nil, idleStream{ctx: call}, &grpc.StreamServerInfo{FullMethod: probe}, receive)
	if err := errors.Join(err, send()); err != nil {
		t.Fatalf("after a complete message: %v", err)
	}

	if _, err := ac.Tap(ctx, &tap.Info{FullMethodName: doozerpb.Doozer_Get_FullMethodName}); err == nil {
		t.Fatal("a stranger may call Get")
	}
	if err := send(); err != nil {
		t.Fatalf("after a refused call: %v", err)
	}
	if err := send(); !errors.Is(err, errUnknownBytes) {
		t.Errorf("beyond the limit: got %v, want %v", err, errUnknownBytes)
	}
}

// With the share of the node, unknown callers could leave nothing to known callers.
func TestUnknownCallersHaveOneShare(t *testing.T) {
	ac, ctx := unknownCaller(t, quota.Limits{})
	if ac.ShareOf(ctx) != ac.cfg.Shares.Unidentified {
		t.Error("a stranger's call counts against another share")
	}
}

// A caller's rule may be committed, but not yet applied at this node.
func TestNodeCatchesUpBeforeItDenies(t *testing.T) {
	ac, ctx := unknownCaller(t, quota.Limits{}, "web")
	const method = doozerpb.Doozer_Get_FullMethodName
	ac.cfg.ReadIndex = func(context.Context) *doozerpb.Error { return wire.Errorf(doozerpb.Code_NO_QUORUM, "cut off") }
	if err := ac.checkMethod(ctx, method); status.Code(err) != codes.Unavailable {
		t.Errorf("at a node that can't catch up: got %v, want Unavailable", err)
	}

	ac.cfg.ReadIndex = func(context.Context) *doozerpb.Error {
		rule := store.Command{Kind: store.System, Ops: []store.Op{{Path: access.Dir + "/web", Value: []byte("cert web")}}}
		ac.cfg.Machine.Apply(1, 1, [][]byte{rule.Append(nil)}, make([]any, 1))
		return nil
	}
	if err := ac.checkMethod(ctx, method); err != nil {
		t.Errorf("at a node that catches up: %v", err)
	}
}
