package admission

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"github.com/doozer-store/doozer/internal/sys/transfer"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"
)

// grpc reads a message completely before it calls the interceptors. Without further
// checks, callers without a key could fill the node's memory with unfinished
// messages. Tap therefore checks the caller when the headers of a call
// arrive, and a countedConn limits what a caller can send before it has proved its
// identity.

// maxUnknownBytes is the number of bytes that an unknown caller can send while a
// message is incomplete. It is enough for health checks, and for most calls of
// clients whose rule has not reached this node yet.
const maxUnknownBytes = 64 << 10

// countedConn is a connection that counts against the limits until it is closed.
type countedConn struct {
	net.Conn
	link    transfer.Link
	onClose func()
	// callerKnown is set once the caller has proved its identity.
	callerKnown atomic.Bool
	// unknownBytesLeft is the number of bytes that a caller who is not known can send before the
	// messages of all accepted calls are complete.
	unknownBytesLeft atomic.Int64
	// incomplete is the number of these calls.
	incomplete atomic.Int64
	unsent     unsentResponses
	allowance  *quota.Allowance
	partial    partialRequests
}

// newCountedConn wraps conn. caller is the share of its caller, or nil if that is unknown.
func newCountedConn(conn net.Conn, caller *quota.Share, closed func()) *countedConn {
	c := &countedConn{Conn: conn, onClose: closed, allowance: quota.NewAllowance(nil)}
	c.callerKnown.Store(caller != nil)
	c.unknownBytesLeft.Store(maxUnknownBytes)
	c.partial.frames.skip = prefaceBytes
	c.partial.closeConn = func() { c.Close() }
	c.partial.countAgainst(caller)
	return c
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	c.onClose()
	c.unsent.close()
	c.partial.close()
	return c.Conn.Close()
}

var errUnknownBytes = errors.New("server: an unknown caller has sent too much")

// Read implements net.Conn.
func (c *countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.callerKnown.Load() && c.unknownBytesLeft.Add(-int64(n)) < 0 {
		return 0, errUnknownBytes // grpc closes the connection
	}
	if err := c.partial.read(p[:n]); err != nil {
		c.partial.close() // at once, so that the identity's other connections survive
		return 0, err
	}
	return n, err
}

// accept counts a call whose message is incomplete. It returns a context for the
// call.
func (c *countedConn) accept(ctx context.Context) context.Context {
	c.incomplete.Add(1)
	complete := sync.OnceFunc(func() {
		if c.incomplete.Add(-1) == 0 {
			c.unknownBytesLeft.Store(maxUnknownBytes)
		}
	})
	context.AfterFunc(ctx, complete)
	return context.WithValue(ctx, completeKey{}, complete)
}

// completeKey is the context key of a function to call when the message of a call
// is complete.
type completeKey struct{}

func messageComplete(ctx context.Context) {
	if complete, ok := ctx.Value(completeKey{}).(func()); ok {
		complete()
	}
}

// unknownCallerStream is the stream of an unknown caller.
type unknownCallerStream struct{ grpc.ServerStream }

// RecvMsg implements grpc.ServerStream.
func (s unknownCallerStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	messageComplete(s.Context())
	return err
}

// connInfo is the AuthInfo of a connection to a gRPC port.
type connInfo struct {
	credentials.AuthInfo
	conn     *countedConn
	measured *transfer.Conn // nil except at the client port
}

// OnUpload calls fn whenever an upload to the client port has made progress, until stop
// is called.
func (i connInfo) OnUpload(fn func()) (stop func()) { return i.measured.OnProgress(fn) }

// connOf returns the connection of an RPC, or nil if it comes from another port.
func connOf(ctx context.Context) *countedConn {
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(connInfo); ok {
			return info.conn
		}
	}
	return nil
}

// provenCredentials returns what a connection proved about its caller.
func (ac *Controller) provenCredentials(info credentials.AuthInfo) access.ProvenCredentials {
	if c, ok := info.(connInfo); ok {
		info = c.AuthInfo
	}
	return ac.cfg.Identify(info)
}

// Tap rejects a call without credentials before its message is read. It
// must not block.
func (ac *Controller) Tap(ctx context.Context, call *tap.Info) (context.Context, error) {
	conn := connOf(ctx)
	if conn == nil || conn.callerKnown.Load() {
		return ctx, nil
	}
	if ac.allowedCallersOf(call.FullMethodName) == anybody {
		return conn.accept(ctx), nil
	}
	who := ac.Caller(ctx)
	permit := ac.cfg.Machine.Permit(who)
	err := permit.CheckKnownOrJoining()
	switch {
	case err == nil:
		conn.callerKnown.Store(true)
		conn.partial.countAgainst(ac.cfg.Shares.Of(permit))
		return ctx, nil
	case who.HasCredentials():
		return conn.accept(ctx), nil // this node may not have applied the caller's rule yet
	}
	if conn.incomplete.Load() == 0 {
		conn.unknownBytesLeft.Store(maxUnknownBytes) // grpc discards the message
	}
	denied := wire.Status(wire.Errorf(doozerpb.Code_DENIED, "%s", err.Msg))
	ac.recordIfDenied(ctx, call.FullMethodName, denied)
	return nil, denied
}
