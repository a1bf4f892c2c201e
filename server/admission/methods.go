package admission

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

// callerClass is the set of callers that may call a method. The code that reads the state
// checks the rights to individual files later.
type callerClass uint8

const (
	nobody              callerClass = iota // nobody: the method is missing in allowedCallers
	knownCallers                           // callers with an access rule, and the admins that the node's configuration names
	knownCallersNoLimit                    // like knownCallers, but exempt from the rate limit, because clients connect with it
	admins                                 // admins; in a cluster without keys, all callers
	joiners                                // admins, and nodes that are not members
	knownOrJoiners                         // known callers, and nodes that are not members
	anybody                                // all callers, including probes, which have no keys
)

// allowedCallers has a row for every method of the server. A method without a row is
// rejected, so a forgotten row can't open a method to everyone.
var allowedCallers = map[string]callerClass{
	doozerpb.Doozer_Get_FullMethodName:      knownCallers,
	doozerpb.Doozer_Set_FullMethodName:      knownCallers,
	doozerpb.Doozer_Del_FullMethodName:      knownCallers,
	doozerpb.Doozer_Txn_FullMethodName:      knownCallers,
	doozerpb.Doozer_Stat_FullMethodName:     knownCallers,
	doozerpb.Doozer_List_FullMethodName:     knownCallers,
	doozerpb.Doozer_Log_FullMethodName:      knownCallers,
	doozerpb.Doozer_Rev_FullMethodName:      knownCallers,
	doozerpb.Doozer_Await_FullMethodName:    knownCallers,
	doozerpb.Doozer_Self_FullMethodName:     knownCallersNoLimit,
	doozerpb.Doozer_Nop_FullMethodName:      knownCallers,
	doozerpb.Doozer_Register_FullMethodName: knownCallers,
	doozerpb.Doozer_Status_FullMethodName:   knownCallers,
	doozerpb.Doozer_Watch_FullMethodName:    knownCallers,
	doozerpb.Doozer_Watches_FullMethodName:  knownCallersNoLimit,
	doozerpb.Doozer_Do_FullMethodName:       knownCallersNoLimit,

	doozerpb.Operator_Join_FullMethodName: joiners,
	doozerpb.Operator_Wish_FullMethodName: admins,
	doozerpb.Operator_Who_FullMethodName:  knownOrJoiners,
	// Backup itself checks for the right to read all files.
	doozerpb.Operator_Backup_FullMethodName: knownCallers,

	healthpb.Health_Check_FullMethodName: anybody,
	healthpb.Health_List_FullMethodName:  anybody,
	healthpb.Health_Watch_FullMethodName: anybody,

	reflectpb.ServerReflection_ServerReflectionInfo_FullMethodName:  knownCallers,
	reflectold.ServerReflection_ServerReflectionInfo_FullMethodName: knownCallers,
}

func (ac *Controller) allowedCallersOf(method string) callerClass {
	if ac.otherPortMethods != nil {
		return max(ac.otherPortMethods[method], knownCallers)
	}
	return allowedCallers[method]
}

// checkMethod returns an error if the caller may not call method.
func (ac *Controller) checkMethod(ctx context.Context, method string) error {
	allowed := access.Permit.CheckKnown
	switch ac.allowedCallersOf(method) {
	case anybody:
		return nil
	case nobody:
		return status.Errorf(codes.PermissionDenied, "%s can't be called: it has no access check", method)
	case admins:
		allowed = access.Permit.CheckAdmin
	case joiners:
		allowed = access.Permit.CheckJoin
	case knownOrJoiners:
		allowed = access.Permit.CheckKnownOrJoining
	}
	who := ac.Caller(ctx)
	permit := ac.cfg.Machine.Permit(who)
	err := allowed(permit)
	if err == nil {
		ac.recordUse(ctx, permit.Identity())
	}
	if err == nil && ac.allowedCallersOf(method) == knownCallersNoLimit {
		return nil
	}
	if err == nil {
		return wire.Status(ac.cfg.Shares.Of(permit).CheckRate(permit.Limit()))
	}
	if who.HasCredentials() { // this node may not have applied the caller's rule yet
		if e := ac.cfg.ReadIndex(ctx); e != nil {
			return wire.Status(e)
		}
		err = allowed(ac.cfg.Machine.Permit(who))
	}
	if err == nil {
		return nil
	}
	return wire.Status(wire.Errorf(doozerpb.Code_DENIED, "%s", err.Msg))
}

// Unary is a grpc.UnaryServerInterceptor that rejects callers without the right to
// call the method.
func (ac *Controller) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	messageComplete(ctx)
	err := ac.checkMethod(ctx, info.FullMethod)
	var out any
	if err == nil {
		out, err = ac.limitUnary(ctx, req, next)
	}
	ac.recordIfDenied(ctx, info.FullMethod, err)
	return out, err
}

// Stream is Unary for streaming RPCs.
func (ac *Controller) Stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	err := ac.checkMethod(stream.Context(), info.FullMethod)
	if err == nil && ac.allowedCallersOf(info.FullMethod) == anybody {
		stream = unknownCallerStream{stream}
	}
	if err == nil {
		limited, room := ac.limitStream(stream, info.FullMethod)
		err = next(srv, limited)
		room.Release()
	}
	ac.recordIfDenied(stream.Context(), info.FullMethod, err)
	return err
}
