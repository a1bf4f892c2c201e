package gate

import (
	"context"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/wire"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectold "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/grpc/status"
)

// entry is the set of callers that may call a method. The code that reads the state
// checks the rights to individual files later.
type entry uint8

const (
	closed         entry = iota // nobody: the method is missing in entries
	known                       // callers with an access rule, and the admins that the node's configuration names
	connect                     // like known, but exempt from the rate limit, because clients connect with it
	admins                      // admins; in a cluster without keys, all callers
	joiners                     // admins, and nodes that are not members
	knownOrJoiners              // known callers, and nodes that are not members
	anybody                     // all callers, including probes, which have no keys
)

// entries has a row for every method of the server. A method without a row is
// rejected, so a forgotten row can't open a method to everyone.
var entries = map[string]entry{
	doozerpb.Doozer_Get_FullMethodName:      known,
	doozerpb.Doozer_Set_FullMethodName:      known,
	doozerpb.Doozer_Del_FullMethodName:      known,
	doozerpb.Doozer_Txn_FullMethodName:      known,
	doozerpb.Doozer_Stat_FullMethodName:     known,
	doozerpb.Doozer_List_FullMethodName:     known,
	doozerpb.Doozer_Log_FullMethodName:      known,
	doozerpb.Doozer_Rev_FullMethodName:      known,
	doozerpb.Doozer_Await_FullMethodName:    known,
	doozerpb.Doozer_Self_FullMethodName:     connect,
	doozerpb.Doozer_Nop_FullMethodName:      known,
	doozerpb.Doozer_Register_FullMethodName: known,
	doozerpb.Doozer_Status_FullMethodName:   known,
	doozerpb.Doozer_Watch_FullMethodName:    known,
	doozerpb.Doozer_Watches_FullMethodName:  connect,
	doozerpb.Doozer_Do_FullMethodName:       connect,

	doozerpb.Operator_Join_FullMethodName: joiners,
	doozerpb.Operator_Wish_FullMethodName: admins,
	doozerpb.Operator_Who_FullMethodName:  knownOrJoiners,
	// Backup itself checks for the right to read all files.
	doozerpb.Operator_Backup_FullMethodName: known,

	healthpb.Health_Check_FullMethodName: anybody,
	healthpb.Health_List_FullMethodName:  anybody,
	healthpb.Health_Watch_FullMethodName: anybody,

	reflectpb.ServerReflection_ServerReflectionInfo_FullMethodName:  known,
	reflectold.ServerReflection_ServerReflectionInfo_FullMethodName: known,
}

func (g *Gate) entryOf(method string) entry {
	if g.guest != nil {
		return max(g.guest[method], known)
	}
	return entries[method]
}

// guard returns an error if the caller may not call method.
func (g *Gate) guard(ctx context.Context, method string) error {
	allowed := access.Permit.Known
	switch g.entryOf(method) {
	case anybody:
		return nil
	case closed:
		return status.Errorf(codes.PermissionDenied, "%s can't be called: it has no access check", method)
	case admins:
		allowed = access.Permit.Admin
	case joiners:
		allowed = access.Permit.Join
	case knownOrJoiners:
		allowed = access.Permit.KnownOrJoin
	}
	who := g.Caller(ctx)
	permit := g.cfg.Machine.Permit(who)
	err := allowed(permit)
	if err == nil {
		g.recordUse(ctx, permit.Identity())
	}
	if err == nil && g.entryOf(method) == connect {
		return nil
	}
	if err == nil {
		return wire.Status(g.cfg.Shares.Of(permit).Request(permit.Limit()))
	}
	if who.Shows() { // this node may not have applied the caller's rule yet
		if e := g.cfg.ReadIndex(ctx); e != nil {
			return wire.Status(e)
		}
		err = allowed(g.cfg.Machine.Permit(who))
	}
	if err == nil {
		return nil
	}
	return wire.Status(wire.Errorf(doozerpb.Code_DENIED, "%s", err.Msg))
}

// Unary is a grpc.UnaryServerInterceptor that rejects callers without the right to
// call the method.
func (g *Gate) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	messageComplete(ctx)
	err := g.guard(ctx, info.FullMethod)
	var out any
	if err == nil {
		out, err = g.limitUnary(ctx, req, next)
	}
	g.deniedError(ctx, info.FullMethod, err)
	return out, err
}

// Stream is Unary for streaming RPCs.
func (g *Gate) Stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	err := g.guard(stream.Context(), info.FullMethod)
	if err == nil && g.entryOf(info.FullMethod) == anybody {
		stream = checkedStream{stream}
	}
	if err == nil {
		limited, room := g.limitStream(stream, info.FullMethod)
		err = next(srv, limited)
		room.Release()
	}
	g.deniedError(stream.Context(), info.FullMethod, err)
	return err
}
