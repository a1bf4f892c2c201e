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

// unknownCaller returns a Gate, and the context of a call whose caller has no rule. The caller has
// a certificate with the given names.
func unknownCaller(t *testing.T, limits quota.Limits, names ...string) (*Controller, context.Context) {
	g, _, _ := newTestController(t, limits, nil)
	g.cfg.Identify = func(credentials.AuthInfo) access.ProvenCredentials { return access.ProvenCredentials{Names: names} }
	conn := newCountedConn(endlessConn{}, nil, func() {})
	t.Cleanup(func() { conn.Close() })
	return g, peer.NewContext(t.Context(), &peer.Peer{AuthInfo: connInfo{conn: conn}})
}

// idleStream is a stream whose messages are complete, and empty.
type idleStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s idleStream) Context() context.Context { return s.ctx }
func (idleStream) RecvMsg(any) error          { return nil }

// A stranger may send maxUnknownBytes, and as much again once grpc no longer keeps them.
func TestBytesOfAStranger(t *testing.T) {
	g, ctx := unknownCaller(t, quota.Limits{})
	send := func() error {
		_, err := connOf(ctx).Read(make([]byte, maxUnknownBytes))
		return err
	}
	const probe = healthpb.Health_Watch_FullMethodName
	call, err := g.Tap(ctx, &tap.Info{FullMethodName: probe})
	if err := errors.Join(err, send()); err != nil {
		t.Fatalf("the first message: %v", err)
	}

	receive := func(_ any, s grpc.ServerStream) error { return s.RecvMsg(nil) }
	err = g.Stream(nil, idleStream{ctx: call}, &grpc.StreamServerInfo{FullMethod: probe}, receive)
	if err := errors.Join(err, send()); err != nil {
		t.Fatalf("after a complete message: %v", err)
	}

	if _, err := g.Tap(ctx, &tap.Info{FullMethodName: doozerpb.Doozer_Get_FullMethodName}); err == nil {
		t.Fatal("a stranger may call Get")
	}
	if err := send(); err != nil {
		t.Fatalf("after a refused call: %v", err)
	}
	if err := send(); !errors.Is(err, errUnknownBytes) {
		t.Errorf("beyond the limit: got %v, want %v", err, errUnknownBytes)
	}
}

// With the share of the node, strangers could leave nothing to known callers.
func TestStrangersHaveOneShare(t *testing.T) {
	g, ctx := unknownCaller(t, quota.Limits{})
	if g.ShareOf(ctx) != g.cfg.Shares.Unidentified {
		t.Error("a stranger's call counts against another share")
	}
}

// A caller's rule may be committed, but not yet applied at this node.
func TestNodeCatchesUpBeforeItDenies(t *testing.T) {
	g, ctx := unknownCaller(t, quota.Limits{}, "web")
	const method = doozerpb.Doozer_Get_FullMethodName
	g.cfg.ReadIndex = func(context.Context) *doozerpb.Error { return wire.Errorf(doozerpb.Code_NO_QUORUM, "cut off") }
	if err := g.checkMethod(ctx, method); status.Code(err) != codes.Unavailable {
		t.Errorf("at a node that can't catch up: got %v, want Unavailable", err)
	}

	g.cfg.ReadIndex = func(context.Context) *doozerpb.Error {
		rule := store.Command{Kind: store.System, Ops: []store.Op{{Path: access.Dir + "/web", Value: []byte("cert web")}}}
		g.cfg.Machine.Apply(1, 1, [][]byte{rule.Append(nil)}, make([]any, 1))
		return nil
	}
	if err := g.checkMethod(ctx, method); err != nil {
		t.Errorf("at a node that catches up: %v", err)
	}
}
